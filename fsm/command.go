package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/shebang"
	"github.com/quorate/quorate/rules"
)

// Command is a data command: exactly one of Read and Write is set, or neither
// for a container with Subs.
type Command struct {
	command.Spec

	// Level is the feature level from which all nodes know the command; 0: they always did. Options are those of its
	// options that came later than the command. See level.go.
	Level   rules.Level
	Options []Option

	Read  func(*ReadCall)
	Write func(*WriteCall)

	// Log returns the arguments to put into the log where they must not be
	// those of the client: relative times become absolute. It returns args
	// itself when there is nothing to change or the arguments are bad (the
	// handler then replies the error, on every replica the same). It must
	// describe exactly what Write does with args at the time now (Unix ms).
	Log func(args [][]byte, now int64) [][]byte

	// Reading returns the command that runs in place of this write where args
	// say that it changes nothing (BITFIELD with only GET), so that it costs no
	// entry; nil where it may change something. See For.
	Reading func(args [][]byte) *Command

	// Logged is the write that runs in place of this read wherever it is part of
	// an entry: a read that has something to store (PFCOUNT). See logged.go.
	Logged *Command

	// Bound says that a read needs more than the values of its keys: how they are held, or scripts that only groups have. See scratch.go.
	Bound bool

	// Needs says how many bytes the command needs at once, where that may be far more than its arguments have;
	// nil: it isn't. See needs.go.
	Needs func(*ReadCall, *Command) int64

	// InPlace reports whether a write that may need memory surely needs none now, as it replaces what is there: then it runs also where the
	// process has none left. nil: never. See in_place.go.
	InPlace func(*ReadCall) bool

	// Wait says what a blocking command with these arguments waits for if none
	// of its keys is there; false: the arguments are bad. Nil for those to which
	// it matters what else there is.
	Wait func(*ReadCall) (Wait, bool)

	// Adds says what a write with these arguments surely adds; nil: that isn't known. See wait_ahead.go.
	Adds func(args [][]byte) Added

	// Blocks says whether a blocking command with these arguments may wait;
	// nil: it always may.
	Blocks func(args [][]byte) bool

	// script says for which flags the script runs that these arguments name;
	// false: they name none. Only commands that run scripts have it.
	script func(m *Machine, args [][]byte) (shebang.Flags, bool)

	// try runs such a command as a read, and wrote says that it isn't worth
	// trying: see script_try.go.
	try   func(*ReadCall)
	wrote func(m *Machine, args [][]byte) bool

	// binary marks an internal command whose arguments may hold any bytes. It is logged as a RESP
	// array, because an annotation line is split at white space.
	binary bool

	// here runs a write on a replica whose client changes only what this node keeps for itself: SCRIPT LOAD.
	here func(*ReadCall)

	// Aside runs a command that looks at nothing but what runs on this node. It
	// doesn't need the state, and so not the lock that a script may hold.
	Aside func(c *AsideCall)

	// The key specifications say how most commands use their keys. These fields cover the rest.
	Reach                                              Reach
	Touch                                              Touch
	IgnoresValues, ChangesReadKeys, Quadratic, Patches bool
	Overwrites, ByPattern                              func(args [][]byte) bool
	TargetDB                                           func(args [][]byte) int
	Mutations, Split                                   func(e Effect, args [][]byte)

	// Forwardable marks an internal command that other nodes may forward to the primary.
	Forwardable bool

	Sub []*Command
}

// MayWait reports whether the command with these arguments may wait.
func (c *Command) MayWait(args [][]byte) bool {
	return c.Flags.Has(command.Blocking) && (c.Blocks == nil || c.Blocks(args))
}

// For returns the command that runs for these arguments: c, or one that only
// reads. The arity has been checked.
func (c *Command) For(args [][]byte) *Command {
	if c.Reading != nil {
		if r := c.Reading(args); r != nil {
			return r
		}
	}
	return c
}

// Touch says whether a command counts as an access to its keys for LRU and LFU eviction.
type Touch uint8

// The values of Touch.
const (
	UsuallyTouches Touch = iota // Unless the client has sent CLIENT NO-TOUCH.
	NeverTouches
	AlwaysTouches
)

// Effect lets Command.Mutations and Command.Split describe a propagated command to other regions.
// The command has already run.
type Effect interface {
	// Find returns the current entry of a key in the command's database, or nil.
	Find(key []byte) *keyspace.Entry
	// Record adds a mutation record for a key.
	Record(key []byte, mutation converge.Deed)
	// RecordWritten adds a mutation record for each key that the command may have changed.
	RecordWritten(mutation converge.Deed)
	// Send replicates a command whose only key is args[1].
	Send(args ...[]byte)
}
