package fsm

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/internal/knob"
)

// feed collects the effects of applied entries, as the commands that a Redis replica would receive.
//
// The log cannot serve this purpose, because its commands depend on the entry's time and seed, and
// its scripts run again on each replica. Sending whole changed keys would be correct, but no
// consumer of a Redis replication stream expects that, and each push would send the entire list.
//
// A command that changed something is its own effect, unless its handler calls Propagate. Each
// expired or evicted key is also an effect. If one operation (a command, transaction or script) has
// several effects, they are wrapped in MULTI and EXEC, as in Redis 7.0.
//
// Commands that other servers may not understand are propagated as commands of Redis 7.0. Field
// expiry uses those of Redis 7.4, which Valkey also has. For all others, see requirement.go.
//
// The feed exists only while this node has a consumer for it. It is not replicated, and does not
// change what a command does.
type feed struct {
	out     []byte // The effects that have not been taken yet.
	step    []byte // The effects of the running operation.
	effects int    // The number of effects in step.
	db      int    // The database selected at the end of step, or -1 for none.
	moved   bool   // Slots were added or removed, which no command expresses.
	whole   bool   // Effects.Whole
	brief   bool   // See KeepEffectsBrief.

	// spare reports whether the process has that many bytes. If the effects of an entry do not fit,
	// they are dropped (overflowed), and the consumers start again from a snapshot.
	spare      func(bytes int64) bool
	overflowed bool

	required requirements // Effects.Required
	args     [][]byte     // A reused copy of an effect, which keeps the caller's slice on its stack.

	tap  func(db int, args [][]byte) // Receives each effect for other regions; may be nil.
	ends func()                      // Called at the end of each operation; may be nil.
	mute bool                        // Only tap consumes the effects.

	// These are set unless mute is. See feed_withheld.go and feed_modules.go.
	restricted func() bool
	withhold   func(db int, args [][]byte) bool
	translate  func(f *feed, db int, args [][]byte) bool
}

// Record turns the recording of effects on or off for subsequent entries. db is the database that
// the consumer has selected, or -1 for none.
func (m *Machine) Record(on bool, db int) {
	switch {
	case !on:
		m.feed = nil
	case m.feed == nil || m.feed.mute:
		x := exports{m}
		m.feed = &feed{db: db, spare: m.hasSpare, restricted: x.restricted, withhold: x.withhold, translate: x.translate}
	default:
		m.feed.db = db
	}
}

// Effects holds the recorded effects of one or more entries.
type Effects struct {
	Commands []byte // In RESP. Valid until the next entry is applied.
	DB       int    // The database selected at the end of Commands.
	Moved    bool   // The state changed in a way that commands cannot express.
	Whole    bool   // A command without keys, such as FLUSHALL, ran. It covers only this shard.
	Timed    []byte // The key of the requirement for field expiry, or nil.

	// Required has one example of each kind of support that Commands need beyond Redis 7.0.
	Required []Requirement
}

// Behind returns the commands for a consumer that has selected db, without a redundant first
// SELECT.
func (e *Effects) Behind(db int) []byte {
	if db < 0 {
		return e.Commands
	}
	return bytes.TrimPrefix(e.Commands, appendSelect(nil, db))
}

// TakeEffects returns the effects since the last call. They are empty if recording is off.
func (m *Machine) TakeEffects() (e Effects) {
	if f := m.feed; f != nil && !f.mute {
		e = Effects{Commands: f.out, DB: f.db, Moved: f.moved, Whole: f.whole, Required: f.required}
		if f.overflowed {
			e, f.db, f.overflowed = Effects{DB: -1, Moved: true}, -1, false
		}
		for _, r := range e.Required {
			if r.FieldExpiry {
				e.Timed = []byte(r.Key)
			}
		}
		f.out, f.moved, f.whole, f.required = f.out[:0], false, false, nil
		if cap(f.out) > knob.KeptBuffer.Of(keepFeed) {
			f.out = nil
		}
	}
	return e
}

// keepFeed is the largest capacity, in bytes, at which a buffer for effects is reused.
const keepFeed = 1 << 20

// add records an effect of the running operation.
func (f *feed) add(db int, args ...[]byte) {
	if f.tap != nil {
		f.tap(db, slices.Clone(args)) // Without the copy, every caller's args escape to the heap.
	}
	if f.mute || f.restricted() && f.withhold(db, slices.Clone(args)) {
		return
	}
	f.export(db, args...)
}

// export records an effect for all consumers except other regions.
func (f *feed) export(db int, args ...[]byte) {
	f.args = append(f.args[:0], args...)
	if !f.translate(f, db, f.args) && !f.exportConverted(db, f.args) {
		f.write(db, f.args...)
	}
	clear(f.args)
}

// write appends an effect to the running operation, and records what it requires of a replica.
func (f *feed) write(db int, args ...[]byte) {
	f.required.addEffect(args)
	f.append(db, args)
}

// append is write for an effect whose requirement the caller records.
func (f *feed) append(db int, args [][]byte) {
	const framing = 16
	size := 4 * framing
	for _, a := range args {
		size += len(a) + framing
	}
	if !f.grow(&f.step, size) {
		f.effects++
		return
	}
	if db != f.db {
		if f.effects == 0 {
			f.out = appendSelect(f.out, db) // The SELECT precedes the operation's MULTI.
		} else {
			f.step = appendSelect(f.step, db)
		}
		f.db = db
	}
	f.step = redcon.AppendArray(f.step, len(args))
	for _, a := range args {
		f.step = redcon.AppendBulk(f.step, a)
	}
	f.effects++
}

// grow makes space for n more bytes in a buffer. It returns false if the feed has overflowed.
func (f *feed) grow(buf *[]byte, n int) bool {
	size := len(*buf) + n
	if size > cap(*buf) && size >= knob.LargeAllocation.Of(largeAllocation)/4 && !f.overflowed && f.spare != nil {
		// The effects will be in the new buffer, in out, and in the buffer of a consumer.
		if size += size / 4; f.spare(3 * int64(size)) {
			*buf = append(make([]byte, 0, size), *buf...)
		} else {
			f.out, f.step, f.overflowed = nil, nil, true
		}
	}
	return !f.overflowed
}

// end completes the running operation, and moves its effects to out.
func (f *feed) end() {
	if f.ends != nil {
		f.ends()
	}
	const multi, exec = "*1\r\n$5\r\nMULTI\r\n", "*1\r\n$4\r\nEXEC\r\n"
	switch {
	case f.effects == 0 || !f.grow(&f.out, len(multi)+len(f.step)+len(exec)):
	case f.effects == 1:
		f.out = append(f.out, f.step...)
	default:
		f.out = append(append(append(f.out, multi...), f.step...), exec...)
	}
	f.step, f.effects = f.step[:0], 0
	if cap(f.step) > knob.KeptBuffer.Of(keepFeed) {
		f.step, f.args = nil, nil
	}
}

// back discards the effects that the running operation has added since the copy old was made.
func (f *feed) back(old *feed) {
	if !f.overflowed {
		f.out, f.step = f.out[:len(old.out)], f.step[:len(old.step)]
	}
	f.effects, f.db, f.moved, f.whole, f.required = old.effects, old.db, old.moved, old.whole, old.required
}

// endStep completes the running operation for leases, captures and the feed.
func (m *Machine) endStep() {
	if m.leases.inUse() {
		m.Leases().settle()
	}
	if m.captures.inUse() {
		m.Captures().settle()
	}
	if m.feed != nil {
		if len(m.withheld.order) > 0 {
			exports{m}.settle()
		}
		m.feed.end()
	}
}

// changes returns the number of changes since the process started. It excludes expired keys, which
// are separate effects.
func (m *Machine) changes() int64 { return m.Stats.Changes.Load() + m.changed }

// Constant words of propagated commands.
var (
	wordDel    = []byte("DEL")
	wordSet    = []byte("SET")
	wordSwapDB = []byte("SWAPDB")
)

// runWrite runs a write command and records its effects. Unless the handler propagates something
// else, the effect of a command that changed data is its logged form.
func (m *Machine) runWrite(c *frame, cmd *Command) {
	if cmd.Options != nil && cmd.LaterOption(c.Args, m.runs) != nil {
		c.Error(call.ErrSyntax)
		return
	}
	if !c.mayRun(cmd) {
		return
	}
	if m.KeyLoans.step.everywhere() && ChangesAllShards(cmd) {
		m.KeyLoans.runEverywhere(c, cmd)
		return
	}
	if m.KeyLoans.step != nil && m.KeyLoans.splitsEffects(c, cmd) {
		m.KeyLoans.runSplit(c, cmd)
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
		if !m.committed() && (Region{m}).refuses(&Op{Cmd: cmd, Args: c.Args, DB: c.DB}) {
			c.Error(errForeignKey)
			return
		}
		Region{m}.recordBefore(c, cmd)
		defer func() { m.region.said = false }()
	}
	if x := (exports{m}); cmd.Name == "RESTORE" {
		defer x.noteLinks(c.DB, c.Args[1], x.links(c.DB, c.Args[1]))
	}
	before, effects := m.changes(), m.feed.effects
	// The effects of a script are those of its commands, and Redis does not know internal commands.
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

func appendSelect(dst []byte, db int) []byte {
	dst = redcon.AppendArray(dst, 2)
	dst = redcon.AppendBulkString(dst, "SELECT")
	return redcon.AppendBulkString(dst, strconv.Itoa(db))
}

// AppendEffect appends a command to the effects in dst, which may be empty. If selected is
// negative, it first appends a SELECT of db. It also returns the database that is selected
// afterwards.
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
