package store

import (
	"errors"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm"
)

// Comparison computes digests of the state, which reveal replicas that have diverged.
type Comparison struct {
	state   *shardState
	propose func(*fsm.Unit) error
	pace    func(io.Writer) io.Writer // see Pace
	spawn   func(func())              // starts a goroutine that Group.Close waits for
	stopped <-chan struct{}

	summing summing
}

// All replicas must have the same state after the same entry. A flipped bit in memory or a
// nondeterministic command shows neither in the log nor in Machine.Chain, which covers only entries
// and key names. Replicas are therefore compared while they serve (node/internal/storage). The primary
// proposes an entry that all recognize by its seed, and each replica hashes a snapshot of its state
// directly after that entry.
//
// Updating a digest with every write would be too expensive: each change to a large value would
// read the whole value.

// Sum is the digest of a replica's state after an entry.
type Sum struct {
	Seed   uint64 `json:"seed"`  // of the entry
	Index  uint64 `json:"index"` // 0 until the entry has been applied
	Digest uint64 `json:"digest"`
	Ready  bool   `json:"ready"`
}

var errSumming = errors.New("the replica is still computing its digest")

// summing is the digest being computed. The shard's lock guards it.
type summing struct {
	Sum
	busy bool // a goroutine is reading the state
}

// SumBehind requests a digest of the state after the next entry with the given nonzero seed.
func (c *Comparison) SumBehind(seed uint64) (err error) {
	c.state.update(func(*fsm.Machine) {
		if c.summing.busy {
			err = errSumming
		} else {
			c.summing.Sum = Sum{Seed: seed}
		}
	})
	return err
}

// Damage implements DEBUG DAMAGE. It alters a key on this replica only, to test the detection of
// divergence.
func (c *Comparison) Damage(db int, key []byte) (found bool) {
	c.state.update(func(m *fsm.Machine) { found = m.Damage(db, key) })
	return found
}

// Sum returns the result of the last SumBehind, which may not be ready yet.
func (c *Comparison) Sum() (sum Sum) {
	c.state.View(func(*fsm.Machine) { sum = c.summing.Sum })
	return sum
}

// ProposeSeed commits an empty entry with the given seed.
func (c *Comparison) ProposeSeed(seed uint64) error { return c.propose(&fsm.Unit{Seed: seed}) }

// AppliedHere returns the last entry that the machine has applied, 0 if it can't be used.
func (c *Comparison) AppliedHere() (index uint64) {
	c.state.usable(func(m *fsm.Machine) bool { index = m.Index(); return true })
	return index
}

// sumAfter starts computing the digest if the entry that was just applied has the requested seed.
// The caller holds the shard's lock.
func (c *Comparison) sumAfter(index uint64, entry []byte) {
	s := &c.summing
	if s.Seed == 0 || s.Index != 0 {
		return
	}
	if h, _, err := fsm.ParseHeader(entry); err != nil || h.Seed != s.Seed {
		return
	}
	s.Index, s.busy = index, true
	snapshot := c.state.machine.BeginSnapshot().Plain() // uncompressed
	// Owned by Group, whose Close stops the apply loop before it waits for this goroutine. It ends
	// when the state has been read or c.stopped closes.
	c.spawn(func() {
		sum := xxhash.New()
		_, err := snapshot.WriteTo(c.pace(untilStopped{sum, c.stopped}), c.state.mu.RLocker())
		c.state.update(func(*fsm.Machine) {
			snapshot.Release()
			s.busy = false
			s.Digest, s.Ready = sum.Sum64(), err == nil
			if err != nil {
				s.Seed = 0 // The primary stops waiting for this replica.
			}
		})
	})
}

// untilStopped is a writer that fails once the group is closed.
type untilStopped struct {
	io.Writer
	stopped <-chan struct{}
}

// Write implements io.Writer.
func (w untilStopped) Write(b []byte) (int, error) {
	select {
	case <-w.stopped:
		return 0, errStopped
	default:
		return w.Writer.Write(b)
	}
}
