package fsm

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/rules"
)

// Read runs a batch that only reads, at the time now. The caller must ensure that the state is
// recent enough. Read returns false, and writes no replies, in two cases.
//
// First, a key has expired by now but not by the shard's committed time, or it still awaits
// deletion and Unit.Sweep is set. The caller must commit the time first. Otherwise, a later primary
// with a slower clock could revive the key.
//
// Second, the batch has become a write (see Unit.storeReads), which the caller must commit.
//
// A read handler that panics has changed nothing, so Read recovers and answers the batch with
// errors.
func (m *Machine) Read(u *Unit, now int64, seed uint64) (good bool) { return m.read(u, now, seed, nil) }

// read implements Read. If a is not nil, the batch's scripts are being tried as reads
// (script_try.go). It then also returns false if one of them reaches a write.
//
// A batch may be discarded and run again, but its side effects must happen only once. Events and
// messages are therefore held back, in u.held or in a, until the replies are known to count. Hits
// and misses are likewise added to the statistics only at the end.
//
// The batch ends early if the replies have reached u.Room bytes, if an operation must be retried
// before the later ones may run, or if the read of a large value is left unfinished in u.steps. The
// caller completes that with Unit.Finish, without blocking writes for long (read_steps.go).
func (m *Machine) read(u *Unit, now int64, seed uint64, a *attempt) (good bool) {
	if u.ClearResults(); m.Transfer.Misrouted(u) {
		Skip(u.Ops, u.Reply)
		return true
	}
	mark, start := len(u.Reply.Buf), u.Mark()
	if u.call == nil {
		u.call = new(frame)
	}
	c := u.call
	defer func() {
		*c = frame{}                // Do not retain the machine, which may be replaced.
		if good && u.Missing == 0 { // If Unit.Measure has omitted strings, the read runs again.
			u.held.notify()
		}
		u.held = attempt{}
		u.Reply.Most = 0
		if v := recover(); v != nil {
			panics.Report(v, "in", "a read")
			u.dropSteps()
			u.Rewind(start)
			for i := range u.Ops {
				u.Ops[i].Result.Status = Panicked
				u.BeginReply(i)
				u.Reply.Error(errPoison)
			}
			m.Stats.Panics.Add(1)
			good = true
		}
	}()
	c.bind(m, max(now, m.now), u.Reply)
	c.Random, c.stale, c.attempt, c.readonly = *NewRand(seed), u.Stale, a, u.ReadOnly
	c.Access, c.sweep, c.held = accessAt(c.Time, m.memory.Load()), u.Sweep, &u.held
	c.lagging, c.Unlogged = u.Stale && now == 0, true // An attempt that reaches a write is discarded.
	holder := c.holder()
	m.warmOps(u.Ops)
	took, ran := m.startStopwatch(), len(u.Ops)
	u.Reply.Most, u.Reply.Missing, u.Reply.From = u.Measure, 0, mark
	for i := range u.Ops {
		op, from, kept := &u.Ops[i], len(u.Reply.Buf), len(holder.kept)
		hits, misses, needsLog := c.Hits, c.Misses, c.NeedsLog
		c.later, c.wanted, op.replyAt = nil, nil, from
		switch {
		case op.Raw != nil:
			u.Reply.Raw(op.Raw)
		case op.killed:
			u.Reply.Error(killedPrefix)
			op.Result = Result{Status: Killed}
		case op.Tx != nil:
			op.Result = m.readTx(c, op, u)
		default:
			c.waiter = u.waiterOf(i)
			// Allow an unfinished read only if no operation follows, or if the caller expects the
			// batch to end early.
			if u.InSteps && a == nil && (u.Room > 0 || i+1 == len(u.Ops)) {
				c.later = u
			}
			op.Result = m.readOne(c, op, u)
		}
		// Drop the messages, hits and misses of an operation that will run again, or that has
		// already reported them in an earlier run.
		if op.killed = op.Result.Status == Killed; op.Result.Retryable() {
			holder.kept, c.Hits, c.Misses, c.NeedsLog = holder.kept[:kept], hits, misses, needsLog
		} else if op.wasReported() {
			holder.kept, c.Hits, c.Misses = holder.kept[:kept], hits, misses
		}
		if u.steps != nil {
			took.done(u.Ops[:i+1], i)
			u.steps.at, ran = i, i+1
			break
		}
		refused := u.Reply.Overflows(from)
		if refused {
			u.Reply.Refuse(from, errNoReply)
		}
		took.done(u.Ops, i)
		if a != nil && a.wrote {
			u.Rewind(start)
			return false
		}
		full := u.Room > 0 && (refused || len(u.Reply.Buf)-mark+u.Reply.Missing >= u.Room) && a == nil
		if full || u.Order.stopsAt(op.Result) {
			ran = i + 1
			break
		}
	}
	// These are the two cases that Read describes: aged marks the first, and NeedsLog a read with
	// something to store, such as the estimate that PFCOUNT caches. A batch that cannot be logged
	// replies without storing it.
	if c.aged || c.NeedsLog && !u.Stale && !u.ReadOnly && (m.scratch != nil || u.storeReads(len(u.Ops) == 1)) {
		u.dropSteps()
		u.Rewind(start)
		return false
	}
	// If the last command has blocked, register it as waiting for its keys.
	if c.waiter != nil {
		m.Waiting.settle(c, u.Ops[len(u.Ops)-1].Cmd)
	}
	if c.Hits|c.Misses != 0 && u.Reply.Missing == 0 {
		m.Stats.Hits.Add(c.Hits)
		m.Stats.Misses.Add(c.Misses)
	}
	u.EndAt(ran)
	u.NeedMemory(u.Reply.Missing)
	return true
}

// readOne runs one command of a batch. A command without a read handler, such as EVAL, is tried as
// a read, unless the client may not write at all (see readOnly).
func (m *Machine) readOne(c *frame, op *Op, u *Unit) Result {
	if slot := m.unserved(op.slot(m), op.Across); slot >= 0 {
		return m.moved(c.Writer, slot)
	}
	if op.Cmd.Read != nil && op.Cmd.Flags.Has(command.DenyOOM) && m.OutOfMemory() {
		c.Error(errOOM) // As in Redis, the flag also applies to a write's read-only form.
		return Result{Status: Refused}
	}
	if m.lacksRoom(op) {
		c.Error(errNoMemory)
		return Result{Status: Refused}
	}
	op.begin()
	c.begin(op)
	mark, errors := c.Mark(), c.Errors
	switch {
	case op.Cmd.Read != nil:
		c.readIfAllowed(op.Cmd)
	case u.ReadOnly:
		c.readOnly(op.Cmd, u)
	default:
		hooksOf(op.Cmd).try(c)
	}
	return c.result(mark, errors)
}

// readTx runs a transaction that only reads. If one of its commands needs something from elsewhere,
// such as a key of another shard, a request for that replaces the whole reply, and the sender
// repeats the transaction with it. A script that was killed is marked, so that no retry starts it
// again.
func (m *Machine) readTx(c *frame, op *Op, u *Unit) Result {
	if !m.Waiting.WatchHolds(op.Watch, c.Time) {
		c.NullArray()
		return Result{}
	}
	if slot := m.unserved(op.Slot, op.Across); slot >= 0 {
		return m.moved(c.Writer, slot)
	}
	if m.lacksRoom(op) {
		c.Error(errTxNoMemory)
		return Result{Status: Refused}
	}
	mark, errors := c.Mark(), c.Errors
	defer func() { c.answers = nil }()
	c.Array(len(op.Tx))
	for i := range op.Tx {
		if o := &op.Tx[i]; o.Raw != nil {
			c.Raw(o.Raw)
		} else if o.killed {
			c.Error(killedPrefix)
		} else {
			if o.Before != nil {
				o.Before()
			}
			c.begin(o)
			if o.Cmd.Read == nil {
				c.readOnly(o.Cmd, u)
			} else {
				c.readIfAllowed(o.Cmd)
			}
			if c.wanted.any() {
				if slices.ContainsFunc(op.Tx, func(o Op) bool { return o.killed }) { // A retry would restart it.
					c.Rewind(mark, errors)
					c.Error(killedPrefix)
					return Result{Status: Killed}
				}
				return c.result(mark, errors) // This replaces the reply of EXEC.
			}
			switch c.status {
			case Killed:
				o.killed = true
			case Skipped:
				c.Rewind(mark, errors)
				c.Error(errScriptDeposed)
				return Result{Status: Skipped}
			}
		}
	}
	return Result{}
}

// readOnly runs a command that has no read handler, such as EVAL, for a client of a replica.
//
// Such a client may not write. As in Redis, it may still run any script, and only the script's
// writes fail. The script therefore runs as a read. It is not logged, and needs no trial run.
//
// The script must still be cached for a later EVALSHA. A stale read adds it to a cache that only
// this process has (script_brought.go). Otherwise, the primary commits it afterwards; see Loads.
func (c *frame) readOnly(cmd *Command, u *Unit) {
	if cmd.Local != nil && u.Stale {
		cmd.Local(&c.ReadCall)
		return
	}
	if !cmd.RunsScript() {
		c.Error(errFollows)
		return
	}
	a := &attempt{}
	c.attempt = a
	hooksOf(cmd).try(c)
	c.attempt = nil
	if !c.wanted.any() {
		c.holder().keep(a.notify)
	}
	if u.Stale {
		c.m.brought.add(c.m.broughtLimit(evalShare), a.loads.order...)
		return
	}
	u.loads = append(u.loads, a.load(c.m.level)...)
}

// Loads returns and clears the operations that the primary should commit after a ReadOnly batch.
// They add the batch's scripts to the script cache.
func (u *Unit) Loads() []Op {
	loads := u.loads
	u.loads = nil
	return loads
}

// load returns the operations that add the attempt's scripts to the script cache.
func (a *attempt) load(level rules.Level) (loads []Op) {
	for _, s := range a.loads.order {
		if level.Has(rules.Allowances) {
			loads = append(loads, cacheOp([]byte(s.Body)))
			continue
		}
		loads = append(loads, Op{Cmd: writeNamed("SCRIPT LOAD"), Args: [][]byte{[]byte("SCRIPT"), []byte("LOAD"), []byte(s.Body)}, Slot: -1})
	}
	return loads
}
