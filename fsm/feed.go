package fsm

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/fsm/call"
)

// feed collects what the entries that are applied did, as the commands that a
// replica of Redis's kind is sent. The log won't do for that: its commands draw on the
// entry's time and seed, and scripts run again on each replica. To send changed keys as a whole would
// be right, too, but nothing that reads Redis's stream expects it, and a push would send the whole list.
//
// A command that has changed something is its own effect, unless its handler says something else
// (propagate), and each key that expires or is evicted is one. The feed exists
// only while somebody listens on this node, is no part of the replicated state,
// and changes nothing in what a command does.
//
// A step of an entry (a command, a transaction, a script) that had several
// effects stands between MULTI and EXEC, as in Redis 7.0.
type feed struct {
	out     []byte // effects that nobody has taken yet
	step    []byte // of the step that is running
	effects int    // in step
	db      int    // selected at the end of step; -1: none yet
	moved   bool   // slots have come or gone, which is no command
	whole   bool   // a command was about everything there is
	timed   []byte // see Effects.Timed

	tap  func(db int, args [][]byte) // hears of each effect, for other regions; may be nil
	ends func()                      // and of the end of each step
	mute bool                        // nobody else does
}

// Record turns the recording of effects on or off for the entries to come. db is
// the database that is selected where they will be read, -1 for none.
func (m *Machine) Record(on bool, db int) {
	switch {
	case !on:
		m.feed = nil
	case m.feed == nil || m.feed.mute:
		m.feed = &feed{db: db}
	default:
		m.feed.db = db
	}
}

// Effects are what TakeEffects returns.
type Effects struct {
	Commands []byte // RESP; valid until the next entry is applied
	DB       int    // the database selected at their end
	Moved    bool   // the state has changed in a way that commands can't express
	Whole    bool   // a command is about all there is (FLUSHALL), of this group only
	Timed    []byte // a key of which fields expire now: older servers don't know the command; nil: there is none
}

// Behind returns the commands for who has a database selected already.
func (e *Effects) Behind(db int) []byte {
	if db < 0 {
		return e.Commands
	}
	return bytes.TrimPrefix(e.Commands, appendSelect(nil, db))
}

// TakeEffects returns the effects of the entries since the last call, nothing
// if they aren't recorded.
func (m *Machine) TakeEffects() (e Effects) {
	if f := m.feed; f != nil && !f.mute {
		e = Effects{Commands: f.out, DB: f.db, Moved: f.moved, Whole: f.whole, Timed: f.timed}
		f.out, f.moved, f.whole, f.timed = f.out[:0], false, false, nil
		if cap(f.out) > keepFeed {
			f.out = nil
		}
	}
	return e
}

// keepFeed is the size above which room for effects isn't kept.
const keepFeed = 1 << 20

// add notes an effect of the running step.
func (f *feed) add(db int, args ...[]byte) {
	if f.tap != nil {
		f.tap(db, slices.Clone(args)) // else the words of all callers would be on the heap, with regions or without
	}
	if f.mute {
		return
	}
	if db != f.db {
		if f.effects == 0 {
			f.out = appendSelect(f.out, db) // before its MULTI
		} else {
			f.step = appendSelect(f.step, db)
		}
		f.db = db
	}
	if string(args[0]) == "HPEXPIREAT" {
		f.timed = append([]byte{}, args[1]...)
	}
	f.step = redcon.AppendArray(f.step, len(args))
	for _, a := range args {
		f.step = redcon.AppendBulk(f.step, a)
	}
	f.effects++
}

// end ends the running step.
func (f *feed) end() {
	if f.ends != nil {
		f.ends()
	}
	if f.effects > 1 {
		f.out = append(f.out, "*1\r\n$5\r\nMULTI\r\n"...)
	}
	f.out = append(f.out, f.step...)
	if f.effects > 1 {
		f.out = append(f.out, "*1\r\n$4\r\nEXEC\r\n"...)
	}
	f.step, f.effects = f.step[:0], 0
	if cap(f.step) > keepFeed {
		f.step = nil
	}
}

// back forgets what was added to the running step since old.
func (f *feed) back(old *feed) {
	f.out, f.step = f.out[:len(old.out)], f.step[:len(old.step)]
	f.effects, f.db, f.moved, f.whole, f.timed = old.effects, old.db, old.moved, old.whole, old.timed
}

// endStep ends a step of an entry for the feed, if there is one.
func (m *Machine) endStep() {
	if m.feed != nil {
		m.feed.end()
	}
}

// changes counts what has changed in the running process but for keys that
// expired, which are effects of their own.
func (m *Machine) changes() int64 { return m.Stats.Changes.Load() + m.changed }

// Constant words of propagated commands.
var (
	wordDel    = []byte("DEL")
	wordSet    = []byte("SET")
	wordSwapDB = []byte("SWAPDB")
)

// runWrite runs a write command and notes its effects: the command as the log
// has it if it has changed anything and its handler hasn't said something else.
func (m *Machine) runWrite(c *frame, cmd *Command) {
	if cmd.Options != nil && cmd.LaterOption(c.Args, m.runs) != nil {
		c.Error(call.ErrSyntax)
		return
	}
	if m.feed == nil {
		cmd.Write(&c.WriteCall)
		return
	}
	if m.KeyLoans.mixes(cmd, c.Args, c.DB) && !m.KeyLoans.step.noting {
		m.KeyLoans.runMixed(c, cmd)
		return
	}
	runFed(c, cmd)
}

// runFed is runWrite while there is a feed.
func runFed(c *frame, cmd *Command) {
	m := c.m
	if m.region.state.Merges() && !m.streaming {
		if (Region{m}).refuses(&Op{Cmd: cmd, Args: c.Args, DB: c.DB}) {
			c.Error(errForeignKey)
			return
		}
		Region{m}.recordBefore(c, cmd)
		defer func() { m.region.said = false }()
	}
	before, effects := m.changes(), m.feed.effects
	// The effects of a script are those of its commands; internal commands are
	// none of Redis's.
	c.Propagated = cmd.RunsScript() || isInternal(cmd)
	cmd.Write(&c.WriteCall)
	if !c.Propagated && m.changes() != before {
		args := c.Args
		if cmd.Log != nil {
			args = cmd.Log(args, c.Time)
		}
		m.feed.add(c.DB, args...)
	}
	if len(cmd.Keys) == 0 && m.feed.effects > effects {
		m.feed.whole = true
	}
}

// What others can't read as it came is noted in words of Redis 7.0, and what that doesn't have, fields that expire, in those of 7.4, which Valkey
// has, too: HSETEX came later, and neither of them restores what the other has dumped.

func appendSelect(dst []byte, db int) []byte {
	dst = redcon.AppendArray(dst, 2)
	dst = redcon.AppendBulkString(dst, "SELECT")
	return redcon.AppendBulkString(dst, strconv.Itoa(db))
}

// AppendEffect appends a command to effects that were taken from a machine, or
// none, with the database db selected first where none is. It returns the one
// that is selected then.
func AppendEffect(dst []byte, selected, db int, args ...[]byte) ([]byte, int) {
	if selected < 0 {
		dst, selected = appendSelect(dst, db), db
	}
	dst = redcon.AppendArray(dst, len(args))
	for _, a := range args {
		dst = redcon.AppendBulk(dst, a)
	}
	return dst, selected
}
