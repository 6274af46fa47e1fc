package forward

import (
	"errors"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// A transaction or script with a command for all keys, such as DBSIZE, KEYS or FLUSHDB, must be
// atomic across shards. It runs under the lock on all keys (hold.go), which makes other clients
// wait. This file adds what it needs from the other shards, so that one shard can run it as an
// ordinary operation with one commit.
//
// For a read such as DBSIZE or KEYS, it adds each shard's answer: its key count and matching key
// names. They are collected beforehand, and the shard that runs the operation corrects them for the
// operation's own writes (fsm/listing.go).
//
// For an operation that changes all keys, it adds a durable lock: one in each shard's log. Other
// clients must not see the change until every shard has applied it, and the lock of hold.go cannot
// ensure that, because it is only in memory and ends with a primary's term.
//
// The alternative is to send each command to its shards in turn, as broadcast_tx.go does for earlier
// feature levels. No values travel then, but a failure leaves the transaction half done, and each command
// runs at a different time.

// locksAllKeys reports whether the cluster's feature level allows runLocked.
func (s *Shards) locksAllKeys() bool { return s.fw.n.Map().Level.Has(rules.AllKeysLock) }

// lostLock reports whether an operation has failed without an effect, and may succeed under a new lock.
func lostLock(err error) bool {
	return !errors.Is(err, store.ErrUncertain) &&
		(errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum) || errors.Is(err, errSlotsMoving))
}

// runLocked runs the only operation of e.u, under the lock on all keys that e holds. changes means
// that it changes all keys in a way that its commands do not show: through a script, or through
// writes replicated from another region.
func (e *allGroups) runLocked(changes bool) error {
	op := &e.u.Ops[0]
	p := preparation{allGroups: e.unmetered(), op: *op}
	p.op.Tx, p.op.Also = slices.Clone(op.Tx), slices.Clip(op.Also)
	if err := p.prepare(changes); errors.Is(err, fsm.ErrKilled) {
		e.u.Fail(e.u.Ops, err.Error())
		return nil
	} else if err != nil {
		return err
	}
	part, err := e.retry(nil, p.whole())
	if err != nil {
		return err
	}
	e.u.Absorb(part)
	op.Result, op.Transfer = part.Ops[0].Result, part.Ops[0].Transfer
	reply := fsm.Unprefixed(part.Reply.Buf, op, len(p.prefix))
	if op.Result.Status == fsm.Answered && len(reply) > 0 && !isNull(reply) {
		if err := p.spreadScripts(reply); err != nil {
			return err
		}
	}
	w, mark := e.u.Reply, len(e.u.Reply.Buf)
	w.Errors += part.Reply.Errors
	if w.Raw(reply); w.Overflows(mark) {
		op.DropReply(w, mark)
	}
	return nil
}

// preparation is an operation with what has been added to it.
type preparation struct {
	*allGroups
	op      fsm.Op
	prefix  []fsm.Op // Runs before op: answers for its scripts, and their time and random seed.
	swapped []int    // The databases that it may exchange.
}

func (p *preparation) whole() fsm.Op {
	if p.prefix == nil {
		return p.op
	}
	return fsm.Prefixed(p.op, p.prefix)
}

// prepare gives the operation what it needs from the other shards: scripts, undeclared keys,
// durable locks, and the answers to commands that read all keys. changes is as for runLocked.
func (p *preparation) prepare(changes bool) error {
	for _, one := range append([]fsm.Op{p.op}, p.op.Tx...) {
		changes = changes || fsm.ChangesAllShards(one.Cmd) && one.Cmd != scriptLoad
		p.swapped = append(p.swapped, fsm.SwappedBy(one.Cmd, one.Args, p.s.fw.opt.Databases)...)
		if one.Cmd == scriptExists {
			if _, err := p.shareScripts(slices.Clone(one.Args[2:])); err != nil {
				return store.ErrNotLeader // The operation has not run, so a retry is safe.
			}
		}
	}
	if changes && (p.op.Reaches() || (&fsm.Unit{Ops: []fsm.Op{p.op}}).WritesLinks()) {
		if err := p.discoverKeys(); err != nil {
			return err
		}
	}
	slices.Sort(p.swapped)
	if p.swapped = slices.Compact(p.swapped); changes {
		p.addLocks()
	}
	for i := range p.op.Tx {
		// Drop the answers of an earlier attempt, which did not know yet which databases the
		// scripts swap.
		p.op.Tx[i] = fsm.Unlisted(p.op.Tx[i])
		if one := &p.op.Tx[i]; one.Cmd != nil && one.Cmd.Reach == fsm.SeesAll && isBroadcast(one) {
			if err := p.list(one); err != nil {
				return err
			}
		}
	}
	return nil
}

// discoverKeys uses a dry run to find the keys that the operation uses without declaring them, and
// the answers that its scripts need. An operation normally requests those as it runs, and is rolled
// back and retried with them. A flush or swap cannot be rolled back, so here they must be known in
// advance.
func (p *preparation) discoverKeys() (err error) {
	if p.prefix, err = p.pin(); err != nil {
		return err
	}
	found, err := p.dryRun(p.whole(), dispatch.MaxDryRunBytes)
	if errors.Is(err, errBudget) {
		return store.ErrNoMemory
	} else if err != nil {
		return err
	}
	dispatch.AddKeys(&p.op, found.keys)
	p.prefix, p.swapped = append(found.seen, p.prefix...), append(p.swapped, found.swapped...)
	return nil
}

// addLocks makes the operation lock all keys of each shard durably, in that shard's log. It does so
// by adding one hidden key per shard, which stands for all of them (fsm.AllKeys). For a key in a
// database that SWAPDB may exchange, it also locks the same name in all such databases, because a
// later command may reach any of them.
func (p *preparation) addLocks() {
	var watched, more []fsm.NeededKey
	for _, slot := range p.hold.firstSlots {
		more = append(more, fsm.AllKeys(slot))
	}
	if p.op.Watch != nil {
		for _, part := range p.s.fw.Watched(p.op.Watch) {
			watched = append(watched, part.Keys...)
		}
	}
	for _, k := range p.op.NeededKeys(fsm.MostDatabases, watched...) {
		for i := 0; i < len(p.swapped) && slices.Contains(p.swapped, k.DB); i++ {
			more = append(more, fsm.NeededKey{DB: p.swapped[i], Key: k.Key, Writes: true})
		}
	}
	dispatch.AddKeys(&p.op, more)
}

// list replaces a command that reads all keys with one that has the shards' answers. If an earlier
// SWAPDB may put another database in the place of the command's, it includes the answers for each
// candidate.
func (p *preparation) list(op *fsm.Op) (err error) {
	databases := []int{op.DB}
	if slices.Contains(p.swapped, op.DB) {
		databases = p.swapped
	}
	listings := make([]fsm.Listing, len(databases))
	for i, db := range databases {
		l := &listings[i]
		if l.DB = db; op.Cmd != scanCommand {
			l.Answers, err = p.answers(&fsm.Question{DB: db, Args: op.Args})
		} else {
			err = p.page(l, op.Args)
		}
		if err != nil {
			return err
		}
	}
	*op = fsm.Listed(op, listings)
	return nil
}

// page runs one call of SCAN across the shards, and stores its keys and cursor in l.
func (p *preparation) page(l *fsm.Listing, args [][]byte) error {
	reply, err := p.scan(&fsm.Op{Cmd: scanCommand, Args: args, DB: l.DB, Slot: -1})
	if fsm.ReplyDropped(reply) || !p.admitNames(len(reply)) {
		return store.ErrNoMemory
	}
	if err == nil && reply[0] == '*' { // Otherwise the command itself reports its invalid arguments.
		parts := items(reply)
		l.Answers = []fsm.Answer{{Names: bulks(parts[1])}}
		l.Cursor, err = strconv.ParseUint(string(bulk(parts[0])), 10, 64)
	}
	return err
}

// spreadScripts repeats a transaction's changes to scripts and functions at the shards that it has
// not locked durably. The others get them with the transaction's results. It returns
// store.ErrUncertain if a shard cannot be reached, or fails a command that has succeeded in reply.
func (p *preparation) spreadScripts(reply []byte) error {
	missed := p.hold.groups
	if p.op.LocksAllKeys() {
		// Each shard that serves slots has an element in firstSlots, and a durable lock. Only the
		// first shard can be without slots, so at most that one remains.
		missed = missed[:len(missed)-len(p.hold.firstSlots)]
	}
	for i, one := range p.op.Tx {
		if len(missed) > 0 && fsm.ChangesAllShards(one.Cmd) && one.Cmd.Reach == fsm.NamedKeys {
			replies, err := p.each(missed, one)
			failed := err != nil
			if !failed && slices.ContainsFunc(replies, isError) {
				own := items(reply)
				failed = i < len(own) && !isError(own[i])
			}
			if failed && one.Cmd != scriptLoad { // Shards fetch missing scripts.
				return store.ErrUncertain
			}
		}
	}
	return nil
}
