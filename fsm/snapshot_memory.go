package fsm

import (
	"errors"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file limits the memory of open snapshots. Writes continue while a snapshot is written out,
// so the keyspace calls a hook before each one, in which the snapshot saves the old value. A
// replica cannot refuse a logged write, so the snapshot is aborted if the process is about to run
// out of memory. That is checked at each write to its shard, before a command that needs much, and
// while the snapshot is written out, because other shards use the same memory.
//
// Reserving the memory in advance would halve a node's capacity. Making writes wait would let a
// slow reader of the snapshot block the shard.

// ErrSnapshotMemory is the error of a snapshot that was aborted to free memory.
var ErrSnapshotMemory = errors.New("the server has no memory left for the values that changed during " +
	"the snapshot: raise its memory limit, or retry when there are fewer writes")

const (
	// writeRetains is a rough size of what any write retains, apart from the old value.
	writeRetains = 1 << 10
	// A snapshot shares a large collection with the keyspace, and a write copies only the parts
	// that it changes. placeCopies bounds the bytes that are copied for a change at one place in
	// the value. An item of a Bloom filter, for example, changes one page for each hash function.
	placeCopies = 128 << 10
	// A snapshot checks the spare memory again after it has taken 1/allowanceShare of it, because
	// other shards use that memory too.
	allowanceShare = 16
	// leastRetained is the memory below which aborting a snapshot does not help other work.
	leastRetained = 1 << 20
	// batchesPerCheck is how many batches a snapshot writes out between two checks of the memory.
	batchesPerCheck = 8
)

// A snapshotGuard is what a machine tells its open snapshots about memory. spare returns the memory
// that would be left for snapshots after the given number of bytes, which is negative if those do
// not fit even after a garbage collection.
type snapshotGuard struct {
	spare     func(int64) int64 // See Options.
	entries   uint64            // Counts the applied entries.
	places    int64             // Command.Scatter of the latest write in this entry, or 0.
	rewritten int64             // Command.Rewrites of that write.
	open      []yielder         // The snapshots that have a hook.
}

// A yielder is an open snapshot.
type yielder interface {
	// yield aborts it if its memory is needed for that many bytes. An aborted one frees what it has
	// retained, and leaves snapshotGuard.open.
	yield(needed int64)
}

// beginWrite records what prepareWrite needs to know about the next command, because the keyspace's
// hook does not pass it on: at how many places it may change a value, by default one for each
// argument, and how many bytes it needs to build a new version of a value beside the old one
// (rewritten, from Command.Rewrites).
func (g *snapshotGuard) beginWrite(cmd *Command, args [][]byte, rewritten int64) {
	if g.places = int64(len(args)); cmd.Scatter != nil {
		g.places = cmd.Scatter(args)
	}
	g.rewritten = rewritten
}

// yield aborts the snapshots whose memory is needed for that many bytes. It needs the machine alone,
// and must not be called from a hook of the keyspace.
func (g *snapshotGuard) yield(needed int64) {
	for i := len(g.open) - 1; i >= 0; i-- {
		g.open[i].yield(needed)
	}
}

// collect forces a garbage collection, by a request that cannot be met.
func (g *snapshotGuard) collect() { g.spare(math.MaxInt64 / 2) }

// endEntry follows each log entry.
func (g *snapshotGuard) endEntry() {
	g.yield(0)
	g.places, g.rewritten = 0, 0
	g.entries++
}

// snapshotMemory is the part of a Snapshot that limits its memory.
type snapshotMemory struct {
	guard     *snapshotGuard
	err       error
	allowance int64  // The bytes that it may take before it asks Options.Spare again.
	askedAt   uint64 // The entry for which that holds.
	tooLarge  int    // The smallest string whose copy did not fit, or zero.
	retained  int64  // Roughly what writes have made it retain, including what it has since freed.
	batches   int    // How many it has written out.
}

func (s *Snapshot) yield(needed int64) {
	if needed >= negligibleNeeds && s.err == nil && s.obstructs(needed) {
		s.abort()
	}
	if s.err != nil {
		s.remove()
		s.guard.collect()
	}
}

// obstructs reports whether the process lacks needed bytes, and aborting the snapshot would free some.
func (s *Snapshot) obstructs(needed int64) bool {
	return s.guard.spare != nil && (s.retained >= leastRetained || s.ks.RetainsFlushed()) && s.guard.spare(needed) < 0
}

// abort makes the snapshot fail. It needs the machine alone.
func (s *Snapshot) abort() {
	s.err = ErrSnapshotMemory
	s.drop()
	s.closeViews()
}

// checkMemory returns the error with which writing out the snapshot must end, if there is one.
func (s *Snapshot) checkMemory() error {
	if s.batches++; s.err == nil && s.batches%batchesPerCheck == 0 && s.obstructs(0) {
		return ErrSnapshotMemory
	}
	return s.err
}

// affords reports whether the snapshot may take that many more bytes. It asks for the spare memory
// once in each log entry, and again whenever the allowance is used up.
func (s *Snapshot) affords(bytes int) bool {
	if s.allowance -= int64(bytes); s.allowance >= 0 && s.askedAt == s.guard.entries || s.guard.spare == nil {
		return true
	}
	left := s.guard.spare(int64(bytes))
	s.allowance, s.askedAt = left/allowanceShare, s.guard.entries
	return left >= 0
}

// prepareWrite estimates the memory that the snapshot needs to preserve what w is about to change.
// If that is not available, it aborts the snapshot and returns false. view is the snapshot's saved
// state of the slot, or nil if it no longer needs the slot. Even then, a write costs memory,
// because the keyspace is not compacted until the snapshot ends.
func (s *Snapshot) prepareWrite(view *keyspace.SlotView, w keyspace.Written) bool {
	borrowed := s.borrows(w.Value)
	if s.guard.spare == nil && !borrowed {
		return true
	}
	// A command that rebuilds a value has done so before this call, so it is too late to make space
	// for that. Leave space for the next such command, and for its garbage.
	bytes := writeRetains + 2*int(s.guard.rewritten)
	// w.Value is set if a value changes in place or moves to another key. A small value is then
	// copied as a whole, a large collection in parts, and a large string only if the snapshot still
	// reads the same bytes.
	switch e := w.Value; {
	case e == nil && w.Entry != nil:
		kept := int64(w.Entry.MemUsage()) // It is allocated already, but is not freed.
		s.allowance, s.retained = s.allowance-kept, s.retained+kept
	case e == nil:
	case !e.Large():
		bytes += e.MemUsage()
	case e.Kind() != keyspace.KindString:
		bytes += int(min(int64(e.MemUsage()), (1+s.guard.places)*placeCopies))
	case borrowed || view != nil && view.Shares(e):
		bytes += e.StrLen()
	}
	if s.retained += int64(bytes); !s.affords(bytes) {
		s.abort()
		s.guard.collect() // Free the snapshot's copies before the write allocates more.
		return false
	}
	if borrowed {
		s.large.borrowed.Detach() // Copy the string before the write changes it.
	}
	return true
}

// borrows reports whether the snapshot is writing out the large string e from the keyspace's own
// bytes, as it does if it cannot afford a copy (affordsString). e may be nil.
func (s *Snapshot) borrows(e *keyspace.Entry) bool {
	return s.large != nil && s.large.borrowed != nil && e != nil && e.Kind() == keyspace.KindString &&
		e.Large() && &e.Str(nil)[0] == &s.large.borrowed.Str()[0]
}

// affordsString reports whether the snapshot can copy and compress a string of the given size.
func (s *Snapshot) affordsString(size int) bool {
	if s.tooLarge > 0 && size >= s.tooLarge {
		return false // Each refusal costs a garbage collection.
	}
	copies := 1
	if !s.walker.Uncompressed {
		copies += 2 // The output buffer grows.
	}
	if !s.affords(copies * size) {
		s.tooLarge = size
	}
	return s.tooLarge != size
}
