package forward

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// This file runs commands that concern every shard in plain (non-cluster) mode: those for all keys,
// and those for scripts and functions. Each shard runs its part, and the client gets one reply.
//
// A command that changes all keys takes the lock on all keys (hold.go), which makes other clients
// wait in every shard. A read takes no lock: each shard answers at a different time, and reports
// the slots that it served then. If a slot is missing or reported twice, the whole read is retried.
// The status fsm.Skipped requests such a retry.
//
// The first shard is the one with which the server started. Its function libraries are the
// authoritative ones.

// broadcastMode describes how a command runs on all shards.
type broadcastMode struct {
	run  func(e *allGroups, op *fsm.Op) (reply []byte, err error)
	held bool // The command needs the lock on all keys.
	// repeat allows a retry as long as no shard can have run the command. Any other retry would
	// also affect the writes that were acknowledged between the attempts.
	repeat bool
}

// broadcastModes lists the commands that run on all shards.
var broadcastModes = func() map[*fsm.Command]broadcastMode {
	byName := map[string]broadcastMode{
		"DBSIZE":    {run: (*allGroups).merged},
		"KEYS":      {run: (*allGroups).merged},
		"RANDOMKEY": {run: (*allGroups).randomKey},
		"SCAN":      {run: (*allGroups).scan},

		// From the feature level rules.AllKeysLock on, these four use runLocked instead of run.
		// #SWITCH is the internal command that commits a staged restore.
		"FLUSHALL": {run: (*allGroups).atAll, held: true, repeat: true},
		"FLUSHDB":  {run: (*allGroups).atAll, held: true, repeat: true},
		"SWAPDB":   {run: (*allGroups).swap, held: true},
		"#SWITCH":  {run: (*allGroups).atAll, held: true},

		// The lock makes all shards apply library changes in the same order.
		"FUNCTION DELETE":  {run: (*allGroups).changeLibraries, held: true, repeat: true},
		"FUNCTION FLUSH":   {run: (*allGroups).changeLibraries, held: true, repeat: true},
		"FUNCTION LOAD":    {run: (*allGroups).changeLibraries, held: true, repeat: true},
		"FUNCTION RESTORE": {run: (*allGroups).changeLibraries, held: true, repeat: true},
		"SCRIPT FLUSH":     {run: (*allGroups).flushScripts},
		"SCRIPT LOAD":      {run: (*allGroups).atAll},
		"SCRIPT EXISTS":    {run: (*allGroups).scriptExists},

		"SCRIPT KILL":    {run: (*allGroups).kill},
		"FUNCTION KILL":  {run: (*allGroups).kill},
		"FUNCTION STATS": {run: (*allGroups).whereItRuns},
	}
	all := map[*fsm.Command]broadcastMode{}
	for name, how := range byName {
		all[fsm.CommandOf(name)] = how
	}
	return all
}()

// isBroadcast reports whether op is, or contains, a command for all shards. That includes a bundle
// of another region's writes (fsm.Bundle) if it needs the lock on all keys.
func isBroadcast(op *fsm.Op) bool {
	if op.Cmd != nil {
		return op.Slot < 0 && broadcastModes[op.Cmd].run != nil
	}
	for i := range op.Tx {
		if op.Tx[i].Cmd != nil && isBroadcast(&op.Tx[i]) {
			return true
		}
	}
	return op.Bundles() && op.LocksAllKeys()
}

// allGroups is the context of one operation that needs several or all shards.
type allGroups struct {
	s    *Shards
	u    *fsm.Unit // The batch that contains the operation.
	hold *hold     // The lock on all keys, or nil if it is not held.

	measure     int  // The fsm.Unit.Measure of its reads.
	wrongRegion bool // A shard has refused its part, because another region must run it.

	nameBytes int64 // The size of the key names collected so far; see admitNames.
}

// errMeasured means that a read has only measured its reply, and has added the size to
// fsm.Unit.Missing. The session waits for that much memory, and then repeats the read.
var errMeasured = errors.New("the reply was only measured")

// broadcast runs a batch that consists of one operation for all shards. It returns an error only in
// an outage; see fail.
func (s *Shards) broadcast(u *fsm.Unit) error {
	how := broadcastModes[u.Ops[0].Cmd]
	if u.Ops[0].Tx != nil {
		how = broadcastMode{run: (*allGroups).transaction, held: true}
	}
	e := &allGroups{s: s, u: u}
	if e.measure = u.Measure; how.held {
		h, err := s.hold(u.Budget)
		if err != nil {
			return e.fail(err)
		}
		defer h.release()
		e.hold, e.measure = h, 0
	}
	if op := &u.Ops[0]; s.locksAllKeys() && (op.Tx != nil || op.Cmd.Reach == fsm.ChangesAll) {
		if err := e.runLocked(op.Bundles()); err != nil {
			if e.answer(nil, err); lostLock(err) {
				op.Result.Status = fsm.Skipped
			}
		}
		return nil
	}
	reply, err := how.run(e, &u.Ops[0])
	switch {
	case errors.Is(err, errMeasured):
		return nil
	case err != nil && !how.held:
		return e.fail(err)
	}
	e.answer(reply, err)
	if how.repeat && err != nil && !errors.Is(err, store.ErrUncertain) && !errors.Is(err, store.ErrClosed) {
		u.Ops[0].Result.Status = fsm.Skipped
	}
	return nil
}

// fail makes err the operation's reply, unless a shard has no primary in plain mode. It then returns
// err, so that the session reports the outage as it does for a command of one shard.
func (e *allGroups) fail(err error) error {
	outage := errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum) || errors.Is(err, store.ErrClosed)
	if outage && !errors.Is(err, errSlotsMoving) && !e.s.fw.opt.Cluster {
		return err
	}
	e.answer(nil, err)
	return nil
}

// answer gives the only operation of e.u its reply and its result.
func (e *allGroups) answer(reply []byte, err error) {
	u := e.u
	u.ClearResults()
	switch {
	case errors.Is(err, errSlotsMoving) && !errors.Is(err, store.ErrUncertain):
		u.Fail(u.Ops, e.s.fw.opt.Refusal(store.ErrNoQuorum))
		u.Ops[0].Result.Status = fsm.Skipped
	case err != nil:
		u.Fail(u.Ops, e.s.fw.opt.Refusal(err))
	default:
		// WrongRegion invites a retry in another region, which is safe only if no shard has run its
		// part. Had one done so, the result would be ErrUncertain or an array, not an error reply.
		if u.Reply.Relay(reply); e.wrongRegion && reply[0] == '-' {
			u.Ops[0].Result.Status = fsm.WrongRegion
		}
	}
}

func newReply(proto int) *resp.Writer { return &resp.Writer{Proto: proto} }

// bulk returns the contents of a bulk string reply.
func bulk(reply []byte) []byte {
	if head := resp.HeadLen(reply); head > 0 && len(reply) >= head+2 {
		return reply[head : len(reply)-2]
	}
	return nil
}

// items returns the encoded elements of an array reply.
func items(reply []byte) (all [][]byte) {
	for rest := reply[resp.HeadLen(reply):]; len(rest) > 0; {
		n := resp.Len(rest)
		if n == 0 {
			break
		}
		all, rest = append(all, rest[:n:n]), rest[n:]
	}
	return all
}

// part returns a batch for one shard. It runs even if the client has left, because other shards may
// have run theirs.
func (e *allGroups) part(op fsm.Op) *fsm.Unit {
	p := e.u.Part(op)
	p.Reply, p.Measure, p.Abandoned = portionReply(e.u.Reply), e.measure, nil
	if p.ClearResults(); e.hold != nil {
		p.Held = e.hold.number
	}
	return p
}

func (e *allGroups) runAt(f *Group, part *fsm.Unit) error {
	err := f.Do(part)
	part.Index = positionOf(f.id, part.Index)
	return err
}

// take returns the reply of a part whose run has returned err.
func (e *allGroups) take(part *fsm.Unit, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	e.u.Absorb(part)
	switch status := part.Ops[0].Result.Status; {
	case part.Missing > 0:
		e.u.NeedMemory(len(part.Reply.Buf))
		return nil, errMeasured
	case len(part.Reply.Buf) == 0:
		return nil, store.ErrUncertain
	case status == fsm.Skipped:
		return nil, errSlotsMoving
	case status == fsm.NeedsAnswers: // A script has called PUBSUB or COMMAND.
		return errorReply(errQueryInBroadcast), nil
	case status == fsm.WrongRegion:
		e.wrongRegion = true
	}
	return part.Reply.Buf, nil
}

// do runs an operation once at one shard, and returns its reply.
func (e *allGroups) do(f *Group, op fsm.Op) ([]byte, error) {
	part := e.part(op)
	return e.take(part, e.runAt(f, part))
}

// groups returns the locked shards if e holds the lock on all keys, and otherwise the current ones.
// The first shard comes first.
func (e *allGroups) groups() []*Group {
	if e.hold != nil {
		return e.hold.groups
	}
	return e.s.fw.groups()
}

// each is do for several shards in parallel.
func (e *allGroups) each(groups []*Group, op fsm.Op) (replies [][]byte, err error) {
	replies = make([][]byte, len(groups))
	errs, parts := make([]error, len(groups)), make([]*fsm.Unit, len(groups))
	for i := range parts {
		parts[i] = e.part(op)
	}
	shardrpc.Each(len(groups), func(i int) { errs[i] = e.runAt(groups[i], parts[i]) })
	for i, part := range parts {
		replies[i], errs[i] = e.take(part, errs[i])
	}
	return replies, errors.Join(errs...)
}

// atAll runs a command on all shards, which are expected to give the same reply.
func (e *allGroups) atAll(op *fsm.Op) ([]byte, error) {
	replies, err := e.each(e.groups(), *op)
	ran := func(reply []byte) bool { return reply != nil && reply[0] != '-' }
	failed := slices.IndexFunc(replies, func(r []byte) bool { return !ran(r) })
	switch {
	case failed < 0:
		return replies[0], nil
	case e.hold != nil && slices.ContainsFunc(replies, ran):
		return nil, store.ErrUncertain // A shard's own error would say that nothing was executed.
	case err != nil:
		return nil, err
	}
	return replies[failed], nil
}

// flushScripts implements SCRIPT FLUSH. The command is idempotent, so it needs no lock on all keys:
// like a read, it is retried if it may have missed a shard.
func (e *allGroups) flushScripts(op *fsm.Op) ([]byte, error) {
	parts, err := e.queryAll(*op)
	if r := (*refused)(nil); errors.As(err, &r) {
		return e.atAll(op) // The shard has refused a transaction. This gets the command's own error.
	}
	if err != nil {
		return nil, err
	}
	return parts[0].replies[0], nil
}

// scriptExists implements SCRIPT EXISTS. A script exists if any shard has it, because the others
// get it on demand.
func (e *allGroups) scriptExists(op *fsm.Op) ([]byte, error) {
	replies, err := e.each(e.groups(), *op)
	if err != nil {
		return nil, err
	}
	known := make([]bool, len(op.Args)-2)
	for _, r := range replies {
		if r[0] == '-' {
			return r, nil
		}
		for i, one := range items(r) {
			known[i] = known[i] || string(one) == ":1\r\n"
		}
	}
	w := newReply(e.u.Reply.Proto)
	w.Array(len(known))
	for _, k := range known {
		w.Bool(k)
	}
	return w.Buf, nil
}

// refusesSwap reports whether any shard has something that rules out SWAPDB: a lease, a change
// capture or a search index.
func (e *allGroups) refusesSwap() (bool, error) {
	if !e.s.fw.n.Map().Level.Has(rules.Leases) {
		return false, nil
	}
	counts, err := e.each(e.groups(), fsm.SwapObstacles())
	return slices.ContainsFunc(counts, func(n []byte) bool { return string(n) != ":0\r\n" }), err
}

// swap implements SWAPDB. The command cannot simply be repeated after a failure, so Options.Swap
// records it in the slot map, from which it is completed once in each shard.
func (e *allGroups) swap(op *fsm.Op) ([]byte, error) {
	w := newReply(e.u.Reply.Proto)
	a, b, problem := fsm.SwapArgs(op.Args, e.s.fw.opt.Databases)
	switch {
	case problem != "":
		w.Error(problem)
		return w.Buf, nil
	case a != b:
		if found, err := e.refusesSwap(); err != nil || found {
			return errorReply(fsm.ErrSwapRefused), err
		}
		if err := e.s.fw.opt.Swap(a, b); err != nil {
			return nil, err
		}
	}
	w.OK()
	return w.Buf, nil
}
