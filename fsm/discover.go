package fsm

import (
	"bytes"
	"errors"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file finds the keys that a script uses without declaring them. Those in other shards must be
// locked and transferred first, so a run that lacks one is rolled back and retried with it.
//
// A script that needs the value of one undeclared key to reach the next reveals one key per run
// (undeclared_keys.go), so n keys would take n runs. A dry run finds them all at once: the client's node runs
// the script on a private machine, which fetches a copy of each key when the script first uses it.
// Nothing of a dry run takes effect. Its result is only a guess, which the real run checks.
//
// The alternative was to suspend the real run while a key is fetched. That would stop the shard's
// apply loop for a network round trip per key, on every replica.

// DataSource gives a dry run the server's data. An error ends the run.
type DataSource interface {
	// Fetch returns a copy of a key.
	Fetch(db int, key []byte) (HeldKey, error)
	// Ask returns the answers of all shards to a command about all keys.
	Ask(q *Question) ([]Answer, error)
}

// DryRun is an operation to run on copies, and what it needs for that.
type DryRun struct {
	Step    Op
	Prepare []Op // loads the step's scripts and functions
	Source  DataSource
	Level   rules.Level
	Now     int64 // Unix ms
	Seed    uint64

	// Exclusive means that the caller has locked all keys, so the run must not wait for other dry runs.
	Exclusive bool

	Swapped []int // Discover sets it to the databases that the step has exchanged.
}

// ErrKilled is returned for a dry run that SCRIPT KILL or FUNCTION KILL has stopped.
var ErrKilled = errors.New(killedPrefix)

// Discover returns the keys that an operation uses in a dry run. After an error of the source, it
// returns the keys found so far together with that error. o are the options of the node's shards.
func Discover(o Options, run *DryRun) ([]NeededKey, error) {
	limit := o.Memory.Load()
	m := New(Options{Databases: o.Databases, Commands: o.Commands, Names: o.Names, Running: o.Running, Room: o.Room, Spare: o.Spare,
		ScriptRoom: o.ScriptRoom, Collect: o.Collect, Begin: o.Begin})
	// Dry runs wait for each other. Giving each less memory instead could end it early, and it
	// would miss keys.
	if !run.Exclusive && m.admitScript(&m.running.DryRuns) {
		defer m.running.DryRuns.Leave()
	}
	defer m.Drop()
	m.level, m.runs, m.now, m.entryNames = run.Level, run.Level, run.Now, o.Names
	m.budget = scriptBudget{steps: limit.ScriptSteps, bytes: limit.ScriptBytes}
	if o.ScriptRoom != nil {
		m.budget.live = o.ScriptRoom()
	}
	m.setClock()
	d := &dryRun{source: run.Source, existed: map[int]int{}}
	steps := run.Step.Tx
	if steps == nil {
		steps = []Op{run.Step}
	}
	tx := append([]Op{}, run.Prepare...)
	for _, step := range steps {
		step.Before, step.Nested, step.Also, step.Slot, step.Across = nil, nil, nil, -1, nil
		tx = append(tx, step)
	}
	m.Scripting.dryRun = d
	// If its reply is discarded, a script that may write is not registered as running
	// (frame.enter), so it does not make the node count as busy.
	reply := &resp.Writer{Proto: 2, Discard: !onlyReads(steps)}
	m.runSteps(tx, reply, NewRand(run.Seed))
	if run.Swapped = d.swapped; d.killed {
		return nil, ErrKilled
	}
	return d.used.keys, d.err
}

// dryRun is the state of a machine that fetches keys on demand.
//
// The script may flush or swap databases before it first uses a key. origins therefore tracks which
// of the server's databases each private one now stands for, and a key is fetched from there, or
// not at all after a flush. existed lets DBSIZE avoid counting a key both here and in its shard.
// swapped lists the exchanged databases, in each of which the real run must lock its keys.
type dryRun struct {
	source  DataSource
	existed map[int]int // The number of fetched keys that existed, by database.
	used    neededKeys
	loaded  neededKeys // By the database from which they were fetched.
	origins origins
	swapped []int
	err     error
	killed  bool
}

// load fetches the keys of a command that the run has not used yet. It reports false if the run has to
// end.
func (d *dryRun) load(m *Machine, cmd *Command, args [][]byte, db int) bool {
	d.origins.apply(cmd, args, db, m.Databases.number())
	d.swapped = append(d.swapped, SwappedBy(cmd, args, m.Databases.number())...)
	op := Op{Cmd: cmd, Args: args, DB: db}
	op.Uses(func(db int, key []byte, use Use) { d.fetch(m, db, key, use.Writes) })
	return d.err == nil
}

// fetch is load for one key.
func (d *dryRun) fetch(m *Machine, db int, key []byte, writes bool) bool {
	if d.err != nil || db < 0 || db >= MostDatabases {
		return false
	}
	key, from := bytes.Clone(key), d.origins.of(db)
	if d.used.add(db, key, Use{Writes: writes}); from == flushed || d.loaded.find(from, key) >= 0 {
		return true
	}
	d.loaded.add(from, key, Use{})
	var h HeldKey
	if h, d.err = d.source.Fetch(from, key); d.err != nil || h.Value == nil {
		return d.err == nil
	}
	var v keyspace.Value
	if v, d.err = h.value(); d.err == nil {
		d.existed[from]++
		m.KeyLoans.place(db, hashslot.Of(key), key, v, h.ExpireAt)
	}
	return d.err == nil
}

var peekCommand = &Command{Read: onRead(peekKey), Level: rules.KeyDiscovery,
	Forwardable: true, Spec: command.Spec{Name: "#PEEK", Arity: 3, Keys: command.FirstArg(command.KeyRO)}}

// Peek returns the operation that replies a copy of a key, unless its value takes more than most
// bytes of memory. It does not count as an access to the key. ParsePeek reads the reply.
func Peek(db int, key []byte, most int64) Op {
	return Op{Cmd: peekCommand, DB: db, Slot: -1, Args: [][]byte{[]byte(peekCommand.Name), key, strconv.AppendInt(nil, most, 10)}}
}

// peekKey implements #peek key bytes. Reply: null for a missing key, else a string with the size in
// memory and, if that is within the limit, the expiry and the value.
func peekKey(c *frame) {
	most, ok := c.IntArg(2)
	if !ok {
		return
	}
	e := c.Peek(c.Args[1])
	if e == nil {
		c.Null()
		return
	}
	b := wire.AppendBytes(nil, strconv.Itoa(e.MemUsage()))
	if int64(e.MemUsage()) <= most {
		b = append(wire.AppendBytes(b, strconv.FormatInt(e.ExpireAt(), 10)), c.m.KeyLoans.payloadOf(&e.Value)...)
	}
	c.Bulk(b)
}

// ParsePeek returns the value and expiry in the string that Peek's operation has replied, and the
// value's size in memory. The value is nil if it was too large.
func ParsePeek(text []byte) (h HeldKey, size int64) {
	r := wire.Reader{Rest: text}
	size, _ = keyspace.ParseInt(r.Bytes())
	if len(r.Rest) > 0 {
		h.ExpireAt, _ = keyspace.ParseInt(r.Bytes())
		h.Value = r.Rest
	}
	return h, size
}

// Scripts returns the SHA-1 digests of the cached scripts that an operation calls, and whether it
// calls a function.
func (o *Op) Scripts() (digests [][]byte, functions bool) {
	steps := o.Tx
	if o.Cmd != nil {
		switch o.Cmd.Name {
		case "EVALSHA", "EVALSHA_RO":
			return [][]byte{o.Args[1]}, false
		case "FCALL", "FCALL_RO":
			return nil, true
		}
		steps, _ = o.Wrapped()
	}
	for i := range steps {
		more, calls := steps[i].Scripts()
		digests, functions = append(digests, more...), functions || calls
	}
	return digests, functions
}
