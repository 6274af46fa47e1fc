package fsm

import (
	"fmt"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file implements FENCE, which runs commands only if the client still holds a lease (LEASE
// ACQUIRE). The token is checked in the same operation, so a client that has lost its lease without
// noticing cannot write. With ATTACH, the written keys are also deleted when the lease ends. Each
// lease and attached key has a mark: a hidden metadata key that holds the token (lease.go).

// fenceCommands has FENCE. A session sends a fenced transaction as one command (wrapped.go).
var fenceCommands = []*Command{
	{Write: onWrite(fence), Needs: wrappedNeeds, Level: rules.Leases, Spec: command.Spec{
		Name: "FENCE", Arity: -4, Flags: leaseWrites | command.MovableKeys, ACL: command.Transaction,
		Keys: []command.KeySpec{
			{Flags: command.KeyRO | command.KeyAccess, Pos: 1, Step: 1},
			{Flags: command.KeyRW | command.KeyAccess | command.KeyUpdate | command.KeyIncomplete, Pos: 4, Step: 1},
		},
		Extract: fenceKeys,
		Group:   "transactions", Since: leaseRelease, Complexity: "That of the command",
		Syntax:  "key token [ATTACH] command [arg ...]",
		Summary: "Executes a command, script or transaction only if a lease's token is still valid.",
		Differs: leaseDiffers,
	}},
}

// maxAttached limits the keys of a lease, because they are all deleted in one operation.
const maxAttached = 10_000

// FenceLength returns the number of arguments of FENCE that precede its command.
func FenceLength(args [][]byte) int {
	if len(args) > 4 && call.IsWord(args[3], "ATTACH") {
		return 4
	}
	return 3
}

// fenceKeys finds the lease and the keys of the commands.
func fenceKeys(args [][]byte) ([]int, bool) {
	at := FenceLength(args)
	if len(args) <= at || call.IsWord(args[at], "MULTI") {
		return []int{1}, len(args) > 1
	}
	// The lease is a key even if a command has none, like a script with numkeys 0.
	keys, _ := appendWrappedKeys([]int{1}, args, at, func(c *Command) bool { return !Wraps(c) })
	return keys, true
}

// CheckFenced returns the error reply for a command that FENCE cannot run, or "".
func CheckFenced(cmd *Command, args [][]byte) string {
	op := Op{Cmd: cmd, Args: args}
	switch {
	case Wraps(cmd) || cmd.Flags.Has(command.NoMulti):
		return "ERR FENCE cannot contain FENCE, ONCE or a change to a lease: to retry safely, use ONCE id FENCE"
	case op.ReadsByScript():
		return "ERR FENCE cannot run read-only scripts: use EVAL, EVALSHA or FCALL"
	case len(cmd.Keys) == 0 || cmd.Reach != NamedKeys || op.looksUp():
		return ErrFenceCommand
	}
	return ""
}

// ErrFenceCommand is the reply to FENCE with a command that does not name its keys.
const ErrFenceCommand = "ERR FENCE accepts only scripts, MULTI, and data commands that name all their keys"

// fence implements FENCE key token [ATTACH] command [arg ...]. Reply: that of the command.
func fence(c *frame) {
	c.PropagateNothing() // The commands propagate their own effects.
	l, at := c.m.Leases(), FenceLength(c.Args)
	commands, exec, _ := splitWrapped(c.Args[at:])
	ops := wrappedOps(commands, c.DB)
	token, ok := keyspace.ParseInt(c.Args[2])
	switch {
	case !ok:
		c.Error(errLeaseToken)
		return
	case ops == nil || slices.ContainsFunc(ops, func(op Op) bool { return CheckFenced(op.Cmd, op.Args) != "" }):
		c.Error(ErrFenceCommand)
		return
	case c.m.Scripting.dryRun != nil:
		// A dry run only finds the keys that a script uses (discover.go). It has no effect and
		// lacks the marks, so the token is not checked.
	case !c.admitFenced(token, ops):
		return
	case at == 4:
		a := &attachment{lease: lease.Key{DB: c.DB, Name: string(c.Args[1])}, token: token,
			planned: map[string]bool{}, seen: map[string]bool{}}
		if c.Rules().Has(rules.AttachWrittenKeys) {
			a.writable = map[string]bool{}
		}
		for i := range ops {
			if problem := a.check(l, &ops[i]); problem != "" {
				c.Error("ERR " + problem)
				return
			}
		}
		l.attaching = a
		defer a.finish(l)
	}
	if exec {
		c.Array(len(ops))
	}
	for _, args := range commands {
		if a := l.attaching; a != nil {
			a.begin(args)
		}
		if status := runCarried(c, args, c.Writer); !exec {
			c.status = status
		}
	}
}

// admitFenced reports whether the commands of FENCE may run, and otherwise writes the error.
func (c *frame) admitFenced(token int64, ops []Op) bool {
	m := c.m
	// The lease and the commands' keys must be in this shard, or have been transferred to it for
	// the running cross-shard transaction (KeyLoans.step).
	if !m.hasDeclared(ops) || !m.serves(int(hashslot.Of(c.Args[1]))) && !m.KeyLoans.step.has(c.DB, c.Args[1]) {
		c.decline(Skipped, Strayed) // The server has gained shards since the command was routed.
		return false
	}
	if !c.ownsLeaseKey(c.Args[1]) {
		return false
	}
	if mark := m.Leases().mark(c.DB, c.Args[1]); !mark.IsLease() || mark.Token != token {
		m.Stats.FenceRejections.Add(1)
		c.Error(errLeaseLost)
		return false
	}
	if m.refusesTx(ops) {
		c.Error(errOOM)
		return false
	}
	return true
}

// attachment collects the keys that FENCE ATTACH changes.
type attachment struct {
	lease   lease.Key
	token   int64
	planned map[string]bool // The keys that may be newly attached.
	changed []string
	seen    map[string]bool // The elements of changed.

	// writable holds the keys that the running command may attach. It is nil below
	// rules.AttachWrittenKeys, where every changed key is attached.
	writable map[string]bool
}

// begin records the keys that a command names for writing, which are those for which ACLs require
// write access. It may change other keys too, as PFCOUNT updates a cache.
func (a *attachment) begin(args [][]byte) {
	if a.writable == nil {
		return
	}
	clear(a.writable)
	cmd := lookupCommand(args)
	if cmd == nil {
		return
	}
	uses, _ := cmd.AppendKeyUses(nil, args)
	for _, use := range uses {
		if use.Flags&(command.KeyInsert|command.KeyUpdate|command.KeyDelete) != 0 {
			a.writable[string(args[use.Index])] = true
		}
	}
}

// accepts reports whether the command that was passed to begin may attach a key.
func (a *attachment) accepts(key []byte) bool { return a.writable == nil || a.writable[string(key)] }

func (a *attachment) mark() lease.Mark {
	return lease.Mark{Kind: lease.Attached, Token: a.token, Lease: a.lease.Name}
}

// check returns why a command may not run under ATTACH, or "". It also calls begin, because a
// script runs each command directly after its check.
func (a *attachment) check(l Leases, op *Op) (problem string) {
	if op.Cmd.Reach != NamedKeys || op.looksUp() {
		return "FENCE ATTACH cannot run commands that do not name all their keys"
	}
	slot := a.lease.Slot()
	a.begin(op.Args)
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		switch {
		case db == keyspace.Aside || problem != "":
		case db != a.lease.DB || hashslot.Of(key) != slot || l.m.KeyLoans.step.has(db, key):
			problem = fmt.Sprintf("FENCE ATTACH cannot use key %.80q: it must have the same hash tag and database as the lease", key)
		case l.writer(key) != ThisRegion:
			problem = fmt.Sprintf("FENCE ATTACH cannot use key %.80q: give it the lease's primary region with REGIONS HOME", key)
		case !use.Writes || !a.accepts(key):
		case a.planned[string(key)] || op.Cmd.RunsScript() || l.mark(db, key) == a.mark():
		case l.index.AttachedTo(a.lease, a.token)+len(a.planned) >= maxAttached:
			problem = fmt.Sprintf("FENCE ATTACH cannot attach key %.80q: a lease has at most %d keys", key, maxAttached)
		default:
			a.planned[string(key)] = true
		}
	})
	return problem
}

// note records a changed key, for finish. It is called for every change to a key while leases are
// in use. Outside FENCE ATTACH, a is nil.
func (a *attachment) note(db int, key []byte) {
	if a == nil || db != a.lease.DB || a.seen[string(key)] || !a.accepts(key) {
		return
	}
	name := string(key)
	a.seen[name], a.changed = true, append(a.changed, name)
}

// finish attaches the changed keys that still exist.
func (a *attachment) finish(l Leases) {
	mark := a.mark()
	l.attaching = nil
	for _, name := range a.changed {
		k, key := lease.Key{DB: a.lease.DB, Name: name}, []byte(name)
		if k != a.lease && l.entry(k) != nil && l.mark(k.DB, key) != mark {
			hiddenKeys{l.m}.set(markName(k.DB, key), mark.Append(nil))
		}
	}
}
