package forward

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/rules"
)

// A script that uses undeclared keys of other shards must lock them first. Finding them by real
// runs costs a commit for each key whose name depends on another. This file therefore gives the
// script a dry run at this node, on copies of the values that it fetches on demand. See
// fsm/discover.go.

var (
	errBudget   = errors.New("the values are too large to copy")
	errNotHeld  = errors.New("a question about all keys needs a hold")
	errNoAnswer = errors.New("a shard did not answer")
)

// discover returns the keys that step uses in a dry run. The only error is fsm.ErrKilled: after any
// other, the real runs find the remaining keys.
func (e *allGroups) discover(step fsm.Op, budget int64) ([]fsm.NeededKey, error) {
	if !e.s.fw.n.Map().Level.Has(rules.KeyDiscovery) {
		return nil, nil
	}
	found, err := e.dryRun(step, budget)
	if errors.Is(err, fsm.ErrKilled) {
		return nil, err
	}
	return found.keys, nil
}

// discovery is what a dry run has used. An operation that locks all keys uses more than the list of
// keys (locked.go): its real run is given the recorded answers, and it locks its keys in each of
// the swapped databases.
type discovery struct {
	keys []fsm.NeededKey
	seen []fsm.Op // The shards' answers to its calls of KEYS, SCAN, DBSIZE and RANDOMKEY.
	// See fsm.DryRun.Swapped, which records the script's SWAPDB calls.
	swapped []int
}

func (e *allGroups) dryRun(step fsm.Op, budget int64) (discovery, error) {
	source := &copies{e: e, left: budget, asked: map[string][]fsm.Answer{}}
	defer func() { headroom.Give(source.taken) }()
	run := &fsm.DryRun{Step: step, Prepare: e.scriptsOf(&step), Source: source, Level: e.s.fw.n.Map().Level,
		Now: time.Now().UnixMilli(), Seed: rand.Uint64(), Exclusive: e.hold != nil}
	keys, err := fsm.Discover(e.s.fw.opt.Machine, run)
	return discovery{keys, source.seen, run.Swapped}, err
}

// scriptsOf returns the operations that load the cached scripts and functions which step calls.
func (e *allGroups) scriptsOf(step *fsm.Op) (loads []fsm.Op) {
	digests, functions := step.Scripts()
	for _, digest := range distinct(digests) {
		if load, err := e.scriptLoader(digest); err == nil && load != nil {
			loads = append(loads, *load)
		}
	}
	if !functions {
		return loads
	}
	dump, err := e.do(e.s.fw.first, fsm.Op{Cmd: functionDump, Args: [][]byte{[]byte("FUNCTION"), []byte("DUMP")}, Slot: -1})
	if err != nil || dump[0] != '$' {
		return loads
	}
	return append(loads, fsm.Op{Cmd: functionRestore, Args: [][]byte{[]byte("FUNCTION"), []byte("RESTORE"), bulk(dump)}, Slot: -1})
}

// copies is the server's data for a dry run (fsm.DataSource).
type copies struct {
	e     *allGroups
	left  int64 // bytes that may still be copied
	taken int64 // bytes reserved with headroom.Take, to be returned after the dry run
	names int64 // bytes that the dry run needs for the names of its keys, also of missing ones

	asked map[string][]fsm.Answer
	seen  []fsm.Op
}

// Fetch implements fsm.DataSource. It returns errBudget if the value exceeds the remaining budget
// or a quarter of the process's free memory. The shard then sends no value. The names of all keys
// together may take another quarter.
func (c *copies) Fetch(db int, key []byte) (fsm.HeldKey, error) {
	const perKey, nameCopies = 256, 3
	most := headroom.Left() / 4
	if c.names += perKey + nameCopies*int64(len(key)); c.names > most {
		return fsm.HeldKey{}, errBudget
	}
	reply, err := c.e.complete(nil, fsm.Peek(db, key, min(c.left, most)))
	switch {
	case err != nil || isNull(reply):
		return fsm.HeldKey{}, err
	case reply[0] != '$':
		return fsm.HeldKey{}, errNoAnswer
	}
	h, size := fsm.ParsePeek(bulk(reply))
	if h.Value == nil || size >= headroom.Asking && !headroom.Take(size) {
		return h, errBudget
	}
	if c.left -= size; size >= headroom.Asking {
		c.taken += size
	}
	return h, nil
}

// Ask implements fsm.DataSource. It runs a command such as KEYS on all shards, which gives a
// consistent result only under the lock on all keys (hold.go).
func (c *copies) Ask(q *fsm.Question) ([]fsm.Answer, error) {
	if c.e.hold == nil {
		return nil, errNotHeld
	}
	name := fmt.Sprintf("%d %q", q.DB, q.Args)
	if c.asked[name] == nil {
		own := &fsm.Question{DB: q.DB}
		for _, arg := range q.Args { // The script reuses them.
			own.Args = append(own.Args, bytes.Clone(arg))
		}
		answers, err := c.e.answers(own)
		if err != nil {
			return nil, err
		}
		if c.left -= memoryOf(name, answers); c.left < 0 {
			return nil, errBudget
		}
		c.asked[name], c.seen = answers, append(c.seen, fsm.SeenSteps(own, answers)...)
	}
	return c.asked[name], nil
}

// memoryOf estimates the memory that a dry run retains for one question.
func memoryOf(question string, answers []fsm.Answer) (size int64) {
	const perAnswer, perName = 512, 64
	for _, a := range answers {
		size += perAnswer + int64(len(question))
		for _, name := range a.Names {
			size += perName + int64(len(name))
		}
	}
	return size
}
