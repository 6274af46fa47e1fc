package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/indexedit"
	"github.com/quorate/quorate/rules"
)

// Replay runs the commands of an append-only file on a machine that nobody uses yet.
// They become entries of its kind, of the feature level that the server is going to have: below it a newer option would be a
// syntax error, and its key keep an old value. Like in Redis nothing expires meanwhile. A command that fails has succeeded where it
// was written, so somebody has to hear of it. RESTORE takes what newer servers have taken, which it refuses in
// the log of a group. Relative times count from now (Unix ms).
type Replay struct {
	// Unknown, if set, receives each unknown command. Unless it returns true, that ends the replay.
	Unknown func(db int, args [][]byte) bool
	// EarlierHash is Loaded.EarlierHash of the base file.
	EarlierHash bool

	m     *Machine
	now   int64
	level rules.Level
	heard func(command, reply string)
	db    int
	entry []byte
	in    int // database selected at the end of entry
	tx    []Op
	open  bool
	edits []indexedit.Edit // Of the current command or transaction.
}

// NewReplay begins a replay at a feature level. heard, which may be nil, gets the name of each command that is answered with an
// error, and that.
func NewReplay(m *Machine, now int64, level rules.Level, heard func(command, reply string)) *Replay {
	if heard == nil {
		heard = func(_, _ string) {}
	}
	return &Replay{m: m, now: now, level: level, heard: heard}
}

// refused takes an error that the running entry replies.
func (r *Replay) refused(reply string) {
	name := "EXEC"
	if args := r.m.frame.Args; len(args) > 0 {
		name = string(args[0])
	}
	r.heard(name, reply)
}

// replayBytes is about how long the entries are.
const replayBytes = 1 << 20

// Command takes the next command. Its arguments must stay as they are until End.
func (r *Replay) Command(args [][]byte) error {
	if own, renamed := r.m.names.Original(args[0]); renamed && own != "" {
		args[0] = []byte(own) // redis-server writes the name that the client has used
	}
	var buf [16]byte
	switch name := string(appendUpper(buf[:0], args[0])); {
	case name == "SELECT" && len(args) == 2:
		db, err := strconv.Atoi(string(args[1]))
		if err != nil || db < 0 || db >= r.m.Databases.own {
			return fmt.Errorf("database %.20q of %d", args[1], r.m.Databases.own)
		}
		r.db = db
		return nil
	case name == "MULTI" && len(args) == 1 && !r.open:
		r.open = true
		return nil
	case name == "EXEC" && len(args) == 1 && r.open:
		unit := Unit{Ops: []Op{{Tx: r.tx, Slot: -1}}}
		r.entry, r.in = AppendUnit(r.begin(), &unit, r.in, r.now, 0)
		r.tx, r.open = nil, false
		return r.full()
	}
	if e, ok := indexedit.Of(r.db, args); ok && r.level.Has(rules.Search) {
		if r.edits = append(r.edits, e); e.IsSearch() {
			return r.full()
		}
	}
	cmd := findWrite(args)
	if cmd == nil && r.Unknown != nil && r.Unknown(r.db, args) {
		return nil
	}
	if cmd == nil || args[0][0] == '#' {
		return fmt.Errorf("Unknown command '%.128s'", args[0])
	}
	if !cmd.ArityOK(len(args)) {
		return fmt.Errorf("wrong number of arguments for '%.128s'", args[0])
	}
	if cmd.LaterThan(r.level) {
		if err := cmd.CheckLevel(cmd.Name, args, r.level); err != nil {
			return err
		}
	}
	op := Op{Cmd: cmd, Args: args, DB: r.db, Slot: -1}
	if op.LacksTimestamp() {
		r.heard(cmd.Name, NoTimestamp)
	}
	if r.open {
		r.tx = append(r.tx, op)
		return nil
	}
	r.entry, r.in = appendOp(r.begin(), &op, r.in, r.now)
	return r.full()
}

// NoTimestamp explains a command for which LacksTimestamp holds.
const NoTimestamp = "the sample has no timestamp, and gets the current time: import an RDB file instead"

// LacksTimestamp reports whether a command writes a sample at the current time. Redis propagates
// TS.INCRBY and TS.DECRBY in that form, so they cannot be replayed exactly.
func (o *Op) LacksTimestamp() bool {
	return o.Cmd.Log != nil && strings.HasPrefix(o.Cmd.Name, "TS.") && o.Cmd.ArityOK(len(o.Args)) &&
		!slices.EqualFunc(o.Cmd.Log(o.Args, 0), o.Args, bytes.Equal)
}

// begin returns the entry under construction.
func (r *Replay) begin() []byte {
	if len(r.entry) == 0 {
		r.entry, r.in = AppendHeader(r.entry, Header{Rules: r.level, Seed: 1}), 0
	}
	return r.entry
}

// full runs the entry if it is large enough, or if definitions of indexes change after it.
func (r *Replay) full() error {
	if r.open || len(r.entry) < replayBytes && len(r.edits) == 0 {
		return nil
	}
	before := r.m.catalog.Indexes
	err := r.flush()
	if slices.ContainsFunc(r.edits, indexedit.Edit.IsSearch) {
		next := indexedit.Apply(before, r.edits, uint64(r.now), r.heard)
		catalogKeeper{r.m}.commitAll(r.m.catalog.Captures, next)
		r.m.Captures().loaded()
	}
	r.edits = nil
	return err
}

func (r *Replay) flush() error {
	if len(r.entry) == 0 {
		return nil
	}
	r.m.foreign = r
	err := r.m.Apply(0, r.entry, nil)
	r.m.foreign = nil
	r.entry = r.entry[:0]
	return err
}

// End runs what is left, and drops a transaction that is open. It reports whether
// there was one.
func (r *Replay) End() (unfinished bool, err error) {
	unfinished = r.open
	r.tx, r.edits, r.open = nil, nil, false
	return unfinished, r.flush()
}

// Done follows the End of the last file: the time is now, and, as in Redis, every
// key was used at it. It reports each value whose last chunks were missing.
func (r *Replay) Done() {
	m := r.m
	m.now = max(m.now, r.now)
	m.setClock()
	for i := range m.ks.Databases() {
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			cursor = m.ks.DB(i).Scan(cursor, 1000, func(e *keyspace.Entry) {
				if e.SetAccess(m.ks.Fresh); e.Kind() != keyspace.KindObject {
					return
				}
				if o, ok := e.Object().(interface{ Incomplete() bool }); ok && o.Incomplete() {
					r.heard("LOADCHUNK", fmt.Sprintf("key %.128q in database %d is only partly loaded", e.Key(), i))
				}
			})
		}
	}
}
