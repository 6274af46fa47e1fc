package forward

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/rules"
)

// This file gives a script a dry run at this node, on copies of its values: see fsm/discover.go.

var (
	errBudget   = errors.New("the values are too large to copy")
	errNotHeld  = errors.New("a question about all keys needs a hold")
	errNoAnswer = errors.New("a shard did not answer")
)

// discover returns the keys that step uses in a dry run. The only error is fsm.ErrKilled: after any
// other, the real runs find the remaining keys.
func (e *allGroups) discover(step fsm.Op, budget int64) ([]fsm.NeededKey, error) {
	fw := e.s.fw
	level := fw.n.Map().Level
	if !level.Has(rules.KeyDiscovery) {
		return nil, nil
	}
	source := &copies{e: e, left: budget}
	defer func() { headroom.Give(source.taken) }()
	keys, err := fsm.Discover(fw.opt.Machine, &fsm.DryRun{Step: step, Prepare: e.scriptsOf(&step), Source: source, Level: level,
		Now: time.Now().UnixMilli(), Seed: rand.Uint64()})
	if errors.Is(err, fsm.ErrKilled) {
		return nil, err
	}
	return keys, nil
}

// scriptsOf returns the steps that load the cached scripts and the functions which a step calls.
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
	taken int64 // of the process's headroom
}

// Fetch implements fsm.DataSource.
func (c *copies) Fetch(db int, key []byte) (fsm.HeldKey, error) {
	reply, err := c.e.complete(nil, fsm.Peek(db, key, min(c.left, headroom.Left()/4)))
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

// Ask implements fsm.DataSource.
func (c *copies) Ask(q *fsm.Question) ([]fsm.Answer, error) {
	if c.e.hold == nil {
		return nil, errNotHeld
	}
	return c.e.answers(q)
}
