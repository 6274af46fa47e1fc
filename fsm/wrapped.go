package fsm

import (
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// ONCE and FENCE wrap other commands. ONCE stores their reply under an ID, so that a retry does not
// run them twice, and FENCE runs them only if the client still holds a lease. This file parses the
// wrapped commands, finds their keys and runs them.
//
// The wrapper's own arguments are followed by one of these forms:
//
//	command [arg ...]
//	EXEC n command [arg ...] n command [arg ...] ...    a transaction; n counts a command's words
//
// The command of ONCE may be FENCE.

// Wraps reports whether a command is ONCE or FENCE.
func Wraps(c *Command) bool { return c.Name == "ONCE" || c.Name == "FENCE" }

// splitWrapped returns the commands in words, and whether they form a transaction.
func splitWrapped(words [][]byte) (commands [][][]byte, exec, ok bool) {
	if !call.IsWord(words[0], "EXEC") {
		return [][][]byte{words}, false, true
	}
	commands = [][][]byte{}
	for rest := words[1:]; len(rest) > 0; {
		n, ok := keyspace.ParseInt(rest[0])
		if !ok || n < 1 || n >= int64(len(rest)) {
			return nil, true, false
		}
		commands, rest = append(commands, rest[1:1+n]), rest[1+n:]
	}
	return commands, true, true
}

// wrappedOps turns the result of splitWrapped into operations. It returns nil if one is malformed.
func wrappedOps(commands [][][]byte, db int) []Op {
	if commands == nil {
		return nil
	}
	ops := make([]Op, len(commands))
	for i, args := range commands {
		cmd := lookupCommand(args)
		if cmd == nil || !cmd.ArityOK(len(args)) {
			return nil
		}
		ops[i] = Op{Cmd: cmd, Args: args, DB: db, Slot: -1}
	}
	return ops
}

// appendWrappedKeys appends the key positions of the commands that start at args[at]. It returns
// false if a command is malformed or not allowed.
func appendWrappedKeys(keys []int, args [][]byte, at int, allowed func(*Command) bool) ([]int, bool) {
	commands, exec, ok := splitWrapped(args[at:])
	if exec {
		at += 2
	}
	for _, words := range commands {
		if cmd := lookupCommand(words); cmd == nil || len(cmd.Sub) > 0 || !allowed(cmd) || !cmd.ArityOK(len(words)) {
			ok = false
		} else {
			found, valid := cmd.AppendKeys(nil, words)
			if !valid && cmd.Extract == nil && !call.IsWord(args[0], "ONCE") {
				// A malformed command has no keys, as in Op.Uses. ONCE is exempt, because its log
				// entries must keep the effect that they had at earlier feature levels.
				found = nil
			}
			for _, k := range found {
				keys = append(keys, at+k)
			}
			ok = ok && valid
		}
		at += 1 + len(words)
	}
	return keys, ok
}

// Wrapped returns the innermost commands of ONCE or FENCE, or false for any other operation. A LEASE
// INFO stands for the check of FENCE, because it uses the same keys.
func (o *Op) Wrapped() (ops []Op, ok bool) {
	switch o.Cmd.Name {
	case "ONCE":
		once, ok := parseOnce(o.Args)
		if ops = wrappedOps(once.commands, o.DB); len(ops) == 1 && ops[0].Cmd.Name == "FENCE" {
			return ops[0].Wrapped()
		}
		return ops, ok && ops != nil
	case "FENCE":
		commands, _, ok := splitWrapped(o.Args[FenceLength(o.Args):])
		check := [][]byte{[]byte("LEASE"), []byte("INFO"), o.Args[1]}
		ops = wrappedOps(slices.Insert(commands, 0, check), o.DB)
		if ok && ops != nil && !slices.ContainsFunc(ops, func(op Op) bool { return Wraps(op.Cmd) }) {
			return ops, true
		}
	}
	return nil, false
}

// wrappedNeeds is the Needs function of ONCE and FENCE.
func wrappedNeeds(c *ReadCall, cmd *Command) (n int64) {
	ops, _ := (&Op{Cmd: cmd, Args: c.Args}).Wrapped()
	for i := range ops {
		if op := &ops[i]; op.Cmd.HasEstimate() {
			n += frameOf(c).m.needs(op.Cmd, op.Args, c.DB, c.Now())
		}
	}
	return n
}

// has reports whether one of the commands that the operation runs has a property. A transaction, ONCE
// and FENCE thereby have the properties of their commands.
func (o *Op) has(property func(*Command, [][]byte) bool) bool {
	switch {
	case o.Cmd == nil:
		return anyCommand(o.Tx, property)
	case Wraps(o.Cmd):
		ops, _ := o.Wrapped()
		return anyCommand(ops, property)
	}
	return property(o.Cmd, o.Args)
}

// anyCommand is Op.has for several operations.
func anyCommand(ops []Op, property func(*Command, [][]byte) bool) bool {
	for i := range ops {
		if ops[i].has(property) {
			return true
		}
	}
	return false
}

// hasDeclared reports whether all keys that the commands declare are available here: they are in
// this shard's slots, or another shard has sent them for a cross-shard transaction (KeyLoans). ONCE
// and FENCE check that before they run anything, because any other key would appear to be missing.
func (m *Machine) hasDeclared(ops []Op) bool {
	all := true
	for i := range ops {
		ops[i].commandUses(seesValue, func(db int, key []byte, _ Use) {
			// Any other database is the hidden one for metadata, or one that makes the command
			// fail.
			if db < m.Databases.number() {
				all = all && (m.serves(int(hashslot.Of(key))) || m.KeyLoans.step.has(db, key))
			}
		})
	}
	return all
}

// RecordsScript reports whether the batch has a read-only script inside ONCE or FENCE. Its entry then
// needs the settings for scripts.
func (u *Unit) RecordsScript() bool {
	var records func(o Op) bool
	records = func(o Op) bool {
		if o.Cmd == nil || !Wraps(o.Cmd) {
			return slices.ContainsFunc(o.Tx, records)
		}
		return o.ReadsByScript()
	}
	return slices.ContainsFunc(u.Ops, records)
}

// runCarried runs a wrapped command. As in a transaction, it never blocks.
func runCarried(c *frame, args [][]byte, reply *resp.Writer) Status {
	cmd := lookupCommand(args).For(args)
	if cmd.Logged != nil {
		cmd = cmd.Logged
		if cmd.ByPattern != nil && !c.m.inTx && c.Rules().Has(rules.WrappedSorts) {
			// As for the reads below, inTx makes an undeclared key of another shard an error.
			// Otherwise, that key would appear to be missing.
			c.m.inTx = true
			defer func() { c.m.inTx = false }()
		}
	}
	inner := new(frame)
	inner.bindWithin(c, c.DB, args, reply)
	inner.nested, inner.recorded = c.nested, c.recorded || call.IsWord(c.Args[0], "ONCE")
	if cmd.Name == "FENCE" || call.IsWord(c.Args[0], "FENCE") {
		// Pass on the operation's hash slots, so that a script may use keys in all of them. ONCE
		// without FENCE does not, because its log entries must keep the effect that they had at
		// earlier feature levels.
		inner.across = c.across
	}
	if c.m.disallowsRead(&Op{Cmd: cmd, Args: args, DB: c.DB}) {
		inner.Error(errNoMemory)
	} else if cmd.Write == nil {
		if !reply.Discard || reply.Full { // Only the replica that answers needs to run a fenced read.
			// A lone read that needs an undeclared key of another shard is retried with that key. A
			// wrapped one cannot be, because it is part of a log entry that all replicas must apply
			// alike. As in a transaction that writes (inTx), it gets an error instead.
			inTx := c.m.inTx
			c.m.inTx = inTx || c.Rules().Has(rules.WrappedReads)
			inner.readIfAllowed(cmd)
			c.m.inTx = inTx
		}
	} else {
		c.m.writeIfAffordable(inner, cmd, cmd, true)
	}
	c.m.ks.Settle()
	c.Hits, c.Misses = c.Hits+inner.Hits, c.Misses+inner.Misses
	return inner.status
}
