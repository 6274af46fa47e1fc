package store

import (
	"errors"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm"
)

// Comparison has sums of the state by which replicas find out that they differ.
type Comparison struct {
	g       *Group
	summing summing // see compare.go
}

// Replicas hold the same behind the same entry. What would make them differ, such as a bit that flips in memory or a command whose
// effect isn't determined, shows neither in the log nor in Machine.Chain, which knows entries and names of keys. So they are
// compared while they serve (node/internal/storage/compare.go): the leader puts an entry into the log that all know by its seed, and each replica adds
// up what a snapshot of its state right behind that entry would hold.
//
// A digest that each write keeps up to date was turned down: of a large value all would be read for each change of a part.

// Sum is what a replica holds behind an entry.
type Sum struct {
	Seed   uint64 `json:"seed"`  // of the entry
	Index  uint64 `json:"index"` // 0: the entry hasn't come
	Digest uint64 `json:"digest"`
	Ready  bool   `json:"ready"`
}

var errSumming = errors.New("the replica is still computing its digest")

// summing is what a replica adds up. Guarded by Group.mu.
type summing struct {
	Sum
	busy bool // somebody reads the state
}

// SumBehind has this replica add up its state behind the next entry with that seed, which isn't 0.
func (c *Comparison) SumBehind(seed uint64) (err error) {
	c.g.change(func(*fsm.Machine) {
		if c.summing.busy {
			err = errSumming
		} else {
			c.summing.Sum = Sum{Seed: seed}
		}
	})
	return err
}

// Damage makes a key differ from what the other replicas have, to see what finds that: DEBUG DAMAGE.
func (c *Comparison) Damage(db int, key []byte) (found bool) {
	c.g.change(func(m *fsm.Machine) { found = m.Damage(db, key) })
	return found
}

// Sum returns how far that is.
func (c *Comparison) Sum() (sum Sum) {
	c.g.View(func(*fsm.Machine) { sum = c.summing.Sum })
	return sum
}

// ProposeSeed puts an entry into the log that changes nothing and has that seed.
func (c *Comparison) ProposeSeed(seed uint64) error { return c.g.propose(&fsm.Unit{Seed: seed}) }

// AppliedHere returns the last entry that the machine has applied, 0 if it can't be used.
func (c *Comparison) AppliedHere() (index uint64) {
	c.g.usable(func(m *fsm.Machine) bool { index = m.Index(); return true })
	return index
}

// sumAfter begins to add up if an entry that was just applied is the one. The caller holds g.mu.
func (c *Comparison) sumAfter(index uint64, entry []byte) {
	s := &c.summing
	if s.Seed == 0 || s.Index != 0 {
		return
	}
	if h, _, err := fsm.ParseHeader(entry); err != nil || h.Seed != s.Seed {
		return
	}
	s.Index, s.busy = index, true
	state := c.g.machine.BeginSnapshot().Plain()
	c.g.wg.Add(1) // Close waits for the library, which applies, before it waits for this
	// Owned by Group. Ends when the state is read, or g.stopped closes.
	go func() {
		defer c.g.wg.Done()
		sum := xxhash.New()
		_, err := state.WriteTo(Pace(untilStopped{sum, c.g}, c.g), c.g.mu.RLocker())
		c.g.mu.Lock()
		defer c.g.mu.Unlock()
		state.Release()
		s.busy = false
		s.Digest, s.Ready = sum.Sum64(), err == nil
	}()
}

// untilStopped fails when the group is closed.
type untilStopped struct {
	io.Writer
	g *Group
}

// Write implements io.Writer.
func (w untilStopped) Write(b []byte) (int, error) {
	select {
	case <-w.g.stopped:
		return 0, errStopped
	default:
		return w.Writer.Write(b)
	}
}
