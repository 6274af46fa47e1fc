package call

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// Command is the table entry of a data command. Exactly one of Read and Write is set, unless the
// command is a container of subcommands. Most commands need only Spec, Level and the handler.
type Command struct {
	command.Spec

	// Level is the feature level from which all nodes know the command. It is zero for the commands of
	// the first release. Options lists the options that were added later than the command.
	Level   rules.Level
	Options []Option

	Read  func(*ReadCall)
	Write func(*WriteCall)
	Sub   []*Command

	// Logging.

	// Log returns the arguments to log in place of the client's, for example with a relative time made
	// absolute. They must have exactly the effect that args have at the time now (Unix ms). If there is
	// nothing to change, or args are invalid, Log returns args.
	Log func(args [][]byte, now int64) [][]byte
	// Reading returns a read that replaces this write if args change nothing, as with a BITFIELD that
	// only has GET, and otherwise nil. The read needs no log entry.
	Reading func(args [][]byte) *Command
	// Logged is the write that replaces this read inside a log entry. It is for a read that may store
	// something, as PFCOUNT does. See ReadCall.RequireLog.
	Logged *Command
	// AvoidsLog keeps a read out of the log entries of pipelined writes, where it would be slow.
	AvoidsLog bool

	// Memory and cost.

	// Needs returns how many bytes the command allocates at once. Set it if that may far exceed the
	// size of the arguments, because a replica cannot refuse a command once it is committed.
	Needs func(*ReadCall, *Command) int64
	// Allocates, if set, is a closer estimate that takes the place of Needs. Needs remains the most that
	// a script pays, so that scripts which a release ran stay within their budget.
	Allocates func(*ReadCall, *Command) int64
	// EstimatedFrom returns the feature level from which Allocates applies to these arguments. Set
	// it if a release had no estimate for them.
	EstimatedFrom func(args [][]byte) rules.Level
	// ElementBytes is what each argument may add to the data beside its text, if that is more than
	// for a member of a set.
	ElementBytes int64
	// MayNeed reports whether Needs can be above zero with these arguments. Nil means always. Set it
	// for a frequent command, because each call of Needs allocates.
	MayNeed func(args [][]byte) bool
	// Rewrites returns how many bytes a write needs while it builds a new version of a value beside
	// the old one. Unlike Needs, it is temporary, and scripts do not pay for it.
	Rewrites func(*ReadCall) int64
	// Reserves means that the handler calls WriteCall.Reserve.
	Reserves bool
	// InPlace reports whether a write is certain not to grow the data. Such a write runs even if the
	// process is out of memory. It does not affect maxmemory.
	InPlace func(*ReadCall) bool
	// Scatter returns at how many scattered places a write may change a value. An open snapshot copies
	// a part of the value for each. Nil means one place for each argument.
	Scatter func(args [][]byte) int64
	// Metered means that a script is not charged for the size of the values, although the command is
	// not flagged as fast. The handler reports any longer work with AddWork.
	Metered bool
	// Seeks has the effect of Metered from rules.Allowances on. The command goes directly to the elements
	// that it changes or returns, so its arguments, its reply or their insertion pay for its work.
	// The handler reports any others that it passes with Scanned.
	Seeks bool
	// Grows means that the command can need more memory although Redis does not flag it DenyOOM. That
	// includes removals that allocate a smaller version, because the old one leaves a hole. It is
	// refused only when the process is about to run out of memory.
	Grows bool
	// Quadratic means that a script is charged for the product of the values' sizes, not their sum.
	Quadratic bool

	// Blocking.

	// Blocks reports whether a blocking command may block with these arguments. Nil means always.
	Blocks func(args [][]byte) bool
	// Wait returns what a blocking command waits for, or false if the arguments are invalid. It must not
	// look at the keys, and gets Wait.Args if the handler has set those. It lets a write whose keys are
	// missing block without a log entry, and lets any command wait in several shards.
	Wait func(*ReadCall) (Wait, bool)
	// Adds returns what a write is certain to add, so that blocked clients can be served in its entry.
	Adds func(args [][]byte) Added

	// Use of keys, beyond what Spec.Keys says. Cross-shard transactions and rollback rely on these.

	Reach   Reach
	Touch   Touch
	Capture CaptureUse
	// Bound means that a read must run at the shard of its keys, not on copies of their values. It
	// reports how a value is stored, for example, or needs a cached script.
	Bound bool
	// IgnoresValues means that the command only asks whether its keys exist and when they expire.
	IgnoresValues bool
	// ChangesReadKeys means that the command changes keys that Spec.Keys marks as read-only.
	ChangesReadKeys bool
	// Overwrites reports whether the command is certain to delete or replace its keys unread.
	Overwrites func(args [][]byte) bool
	// Extents returns one Extent for each key argument, or nil if the arguments are invalid. Each effect
	// of such a command must have one key, or a Split function.
	Extents func(args [][]byte) []Extent
	// ByPattern reports whether the command may read keys that it derives from a pattern.
	ByPattern func(args [][]byte) bool
	// ReadsLinks narrows ByPattern to the keys that the value names, such as the source of a compaction.
	ReadsLinks bool
	// WritesLinks means that the command may change keys that its values name. Each of its effects must
	// name the keys that it changes. See WriteCall.AcquireLinked.
	WritesLinks bool
	// Divisible, if not zero, means that the arguments are independent groups of this length. Each
	// starts with a key, and has one element in the reply. In plain mode, outside a transaction,
	// every shard then runs its own groups, so the command is atomic only within a shard.
	Divisible int
	// Merge joins the replies of several shards to a read without keys. None of them is an error.
	Merge func(w *resp.Writer, replies [][]byte)
	// TargetDB returns the database of the destination key if the arguments name one, or -1.
	TargetDB func(args [][]byte) int

	// Regions. The functions get the command as it was propagated.

	// Mutations records which elements the command has changed, in an active-active database. If it
	// is nil, the command counts as replacing its keys.
	Mutations func(e Effect, args [][]byte)
	// Patches means that other active regions may repeat the command instead of receiving the value.
	Patches bool
	// Ranges, if set, visits the existing bytes that the command may change in the string at its only
	// key. The command may also extend the string, but never replaces or deletes it.
	Ranges func(c *ReadCall, visit func(offset, n int64))
	// Split sends a command with keys in several slots to secondary regions as single-key commands.
	// If it is nil, the changed keys are sent in full.
	Split func(e Effect, args [][]byte)

	// The remaining fields are for the commands that package fsm implements itself.

	// Script says how the arguments name a script that may write.
	Script ScriptKind
	// KeepsKeys means that a write changes only hidden metadata, so it uses its keys like a read.
	KeepsKeys bool
	// Metadata returns the name of a key in keyspace.Aside that the command reads.
	Metadata func(db int, args [][]byte) []byte
	// Local runs a write on a replica, where it changes only what that node keeps for itself.
	Local func(*ReadCall)
	// Aside runs a command without the shard's lock, which a running script may hold.
	Aside func(*local.AsideCall)
	// Binary marks an internal command whose arguments may hold any bytes. It is logged as a RESP
	// array, because an annotation line is split at white space.
	Binary bool
	// Forwardable marks an internal command that other nodes may forward to the primary.
	Forwardable bool
}

// For returns the command to run for these arguments: c, or a form of it that only reads. The caller
// must have checked the arity.
func (c *Command) For(args [][]byte) *Command {
	if c.Reading != nil {
		if r := c.Reading(args); r != nil {
			return r
		}
	}
	return c
}

// MayWait reports whether the command may block with these arguments.
func (c *Command) MayWait(args [][]byte) bool {
	return c.Flags.Has(command.Blocking) && (c.Blocks == nil || c.Blocks(args))
}

// RunsScript reports whether the command runs a script that may write.
func (c *Command) RunsScript() bool { return c.Script != NoScript }

// RunsHere reports whether the command is a write that a replica in a cluster runs for itself.
func (c *Command) RunsHere() bool { return c.Local != nil }

// Reach says whether a command also concerns keys that it does not name.
type Reach uint8

// The values of Reach, from the narrowest to the widest.
const (
	NamedKeys  Reach = iota
	SeesAll          // It lists or counts keys, as KEYS and DBSIZE do.
	ChangesAll       // It may change any key, as FLUSHALL does.
)

// ScriptKind says what the first argument of a scripting command is.
type ScriptKind uint8

// The values of ScriptKind.
const (
	NoScript ScriptKind = iota
	ScriptBody
	ScriptDigest
	FunctionName
)

// Touch says whether a command counts as an access to its keys for LRU and LFU eviction.
type Touch uint8

// The values of Touch.
const (
	UsuallyTouches Touch = iota // Unless the client has sent CLIENT NO-TOUCH.
	NeverTouches
	AlwaysTouches
)

// CopyNeeds is the Needs function of commands that build a value from other values. It returns
// the total size of the command's keys as an upper bound.
func CopyNeeds(c *ReadCall, cmd *Command) (bytes int64) {
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], c.Args)
	for _, k := range keys {
		if e := c.Peek(c.Args[k]); e != nil {
			bytes += int64(e.MemUsage())
		}
	}
	return bytes
}

// CountedKeys returns the key specification of a command that begins with "numkeys key...".
func CountedKeys(f command.KeyFlags) []command.KeySpec {
	return []command.KeySpec{{Flags: f, Pos: 1, NumKeys: true, FirstKey: 1, Step: 1}}
}
