package forward

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// This file runs a MULTI transaction that contains a command for all shards, such as DBSIZE or
// FLUSHDB, while the cluster must stay compatible with earlier releases. The caller has locked all
// keys (hold.go).
//
// Below the feature level rules.AllKeysLock, the commands run one after another, each at its own
// shards. If a shard fails meanwhile, what has run stays, and the client gets UNCERTAIN. locked.go
// replaces this once all nodes are upgraded.

// transaction runs the commands of op in order, and returns the reply to EXEC.
func (e *allGroups) transaction(op *fsm.Op) ([]byte, error) {
	// Unlike a writer from Reply.Derive, this one checks for memory before Raw appends to it.
	w := &resp.Writer{Proto: e.u.Reply.Proto, Meter: e.u.Reply.Meter, Room: e.u.Reply.Room}
	if op.Watch != nil {
		holds, err := e.watchIntact(op.Watch)
		if err != nil {
			return nil, err
		}
		if !holds {
			w.NullArray()
			return w.Buf, nil
		}
	}
	w.Array(len(op.Tx))
	for i := 0; i < len(op.Tx); {
		mark := len(w.Buf)
		n, refusal, err := e.nextPart(w, op.Tx[i:])
		switch {
		case err != nil:
			return nil, uncertainAfter(i, err)
		case fsm.ReplyDropped(refusal) || w.Overflows(mark):
			// There is no memory for the reply. Discard it, but run the remaining commands.
			w.Buf, w.Full, w.Discard = nil, true, true
		case refusal != nil && i == 0: // Refuse it all, as a single shard would.
			return refusal, nil
		case refusal != nil:
			for range n {
				w.Raw(refusal)
			}
		}
		i += n
	}
	if w.Full {
		op.DropReply(w, 0)
	}
	return w.Buf, nil
}

// nextPart runs the first n commands, which go to the same shards, and appends their replies to w.
// If a shard sends one error for all of them, it returns that instead.
func (e *allGroups) nextPart(w *resp.Writer, commands []fsm.Op) (n int, refusal []byte, err error) {
	one := &commands[0]
	if one.Raw != nil { // The reply is already known, as for a connection command.
		w.Raw(one.Raw)
		return 1, nil, nil
	}
	var reply []byte
	if how := broadcastModes[one.Cmd]; how.run != nil && one.Slot < 0 {
		if reply, err = how.run(e, one); fsm.ReplyDropped(reply) {
			return 1, reply, err
		}
		w.Raw(reply)
		return 1, nil, err
	}
	f, n := e.sameShardPrefix(commands)
	whole := fsm.Op{Tx: commands[:n:n]}
	Locate(&whole)
	reply, err = e.complete(f, whole)
	if err != nil || reply[0] != '*' {
		return n, reply, err
	}
	w.Raw(reply[resp.HeadLen(reply):])
	return n, nil, nil
}

// errQueryInBroadcast is the reply if a script calls PUBSUB or COMMAND, and its client is in
// another region. Only the client's node can answer those calls. It would then have to repeat the
// whole transaction, of which earlier commands may have run.
const errQueryInBroadcast = "ERR Scripts cannot call PUBSUB or COMMAND in a transaction with a command about all keys"

// sameShardPrefix returns the number of leading commands that one shard can run, and that shard. If
// the first command is itself cross-shard, it returns nil and 1.
func (e *allGroups) sameShardPrefix(steps []fsm.Op) (f *Group, n int) {
	for ; n < len(steps); n++ {
		one := &steps[n]
		if one.Raw != nil || broadcastModes[one.Cmd].run != nil && one.Slot < 0 {
			break
		}
		if one.Slot < 0 {
			continue
		}
		at := e.hold.groupOf(one.Slot)
		for _, slot := range one.Across {
			if e.hold.groupOf(int(slot)) != at {
				return f, max(n, 1)
			}
		}
		if f != nil && f != at {
			return f, n
		}
		f = at
	}
	if f == nil {
		f = e.hold.groups[0]
	}
	return f, n
}

// uncertainAfter returns the error of a transaction that failed with err after ran commands.
func uncertainAfter(ran int, err error) error {
	if ran > 0 {
		return store.ErrUncertain
	}
	return err
}

// watchIntact reports whether no watched key has changed. It sends each shard with watched keys a
// transaction that has no effect, to which the shard replies null if one of them has changed.
func (e *allGroups) watchIntact(w *fsm.Watch) (bool, error) {
	for _, id := range e.s.watchedIn(w) {
		reply, err := e.do(e.s.fw.Of(id), fsm.Op{Tx: []fsm.Op{fsm.ServedSlots()}, Slot: -1, Watch: e.s.watches.part(w, id)})
		if err != nil {
			return false, err
		}
		if isNull(reply) {
			return false, nil
		}
	}
	return !w.Dirty(), nil
}
