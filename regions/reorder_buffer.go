package regions

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/store"
)

// A reorderBuffer holds the deltas (changes to one slot) that a shard's primary has fetched from
// other regions, but cannot apply yet. A delta waits for the rest of its transaction, for a third
// region's writes that it depends on, or for an earlier delta of its slot (release.go). Other slots
// proceed meanwhile. The buffer is not persisted: the next primary fetches the deltas again. Safe
// for concurrent use.
//
// The deltas of a transaction share a tag (pieces.Bond), and may be in the buffers of several local
// shards. Each buffer therefore publishes its contents, so that one shard can collect the parts and
// apply them atomically. A part may never arrive, because a full copy of its slot has replaced it.
// Fetching is counted in rounds to detect that: a part that is still missing after a full round in
// every shard will not come. The other parts then lose their tag, and are applied on their own.
type reorderBuffer struct {
	g *store.Group
	// view and since identify the region membership and the shard's set of slots for which the
	// deltas were fetched. The published contents are ignored once either has changed.
	view, since uint64
	base        uint64        // Added to published round numbers, to make them unique to this buffer.
	wake        chan struct{} // Signals new deltas. Capacity 1.
	dropped     *droppedDeltas

	mu      sync.Mutex
	sources map[stamp.Life]*source
	closed  bool
}

// A source holds the queues of the streams from one incarnation of a region, and counts their
// rounds. A round ends when every stream has fetched all writes that the source had begun before
// the round started. There is one stream for each source shard. A region starts a new incarnation
// (stamp.Life) when it has lost writes.
type source struct {
	queues     []*queue
	round      uint64 // The current round, starting at 1.
	roundValid bool   // A round has ended, and no stream has since ended with buffered deltas.
}

// A queue holds the buffered deltas of one stream.
type queue struct {
	life    stamp.Life
	held    []*heldDelta // In order of arrival.
	added   uint64       // The number of deltas ever added.
	bytes   int
	missed  pieces.Slots // Slots whose deltas were dropped, until the stream learns of it.
	reports []report
	round   uint64 // The last round that the stream has finished.
}

type heldDelta struct {
	pieces.Piece
	life    stamp.Life // The source incarnation.
	number  uint64     // Its position among all deltas added to the queue, starting at 1.
	arrived time.Time  // On the current stream; see waitHistory for earlier ones.
	waitHistory

	blocked    time.Time     // When it was last found behind an incomplete transaction, or zero.
	blockedFor time.Duration // See noteBlocked.
}

// A report is a progress callback, which is due when the queue's deltas up to number after have
// been applied.
type report struct {
	after  uint64
	notify func()
}

func newReorderBuffer(g *store.Group, view, since uint64, dropped *droppedDeltas) *reorderBuffer {
	return &reorderBuffer{g: g, view: view, since: since, dropped: dropped, base: uint64(time.Now().UnixNano()), wake: make(chan struct{}, 1), sources: map[stamp.Life]*source{}}
}

// begin returns the queues for new streams from an incarnation. Its previous streams must have
// ended.
func (r *reorderBuffer) begin(life stamp.Life, streams int) []*queue {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sources[life]
	if s == nil {
		s = &source{round: 1}
		r.sources[life] = s
	}
	s.queues = make([]*queue, streams)
	for i := range s.queues {
		s.queues[i] = &queue{life: life}
	}
	return s.queues
}

// end drops the deltas of a stream that has ended.
func (r *reorderBuffer) end(q *queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sources[q.life]
	if len(q.held) > 0 {
		q.round, s.roundValid = 0, false
	}
	for _, h := range q.held {
		r.dropped.note(deltaID{h.Slot, h.Stamp}, h.waitHistory)
	}
	q.held, q.reports = nil, nil
	r.publish()
}

// add buffers deltas. Those that restarting streams have dropped too often lose their tags, or
// their slots would make no progress until the restarts end (dropped.go).
func (r *reorderBuffer) add(q *queue, some []*pieces.Piece) {
	if len(some) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, p := range some {
		q.added, q.bytes = q.added+1, q.bytes+len(p.Body)+deltaOverhead
		h := &heldDelta{Piece: *p, life: q.life, number: q.added, arrived: now, waitHistory: r.dropped.of(deltaID{p.Slot, p.Stamp}, now)}
		if q.held = append(q.held, h); h.starved() {
			h.Bonds = nil
		}
	}
	r.publish()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// deltaOverhead is the approximate size of a delta without its body, in bytes.
const deltaOverhead = 100

// state returns the last buffered timestamp of each slot in a queue. It also returns and clears the
// set of slots that need a full copy.
func (r *reorderBuffer) state(q *queue) (last map[uint16]stamp.Stamp, missed pieces.Slots) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last = map[uint16]stamp.Stamp{}
	for _, h := range q.held {
		last[h.Slot] = h.Stamp
	}
	missed, q.missed = q.missed, pieces.Slots{}
	return last, missed
}

// load returns the size of a queue and the current round.
func (r *reorderBuffer) load(q *queue) (bytes int, round uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return q.bytes, r.sources[q.life].round
}

// finish records that a stream has finished all rounds up to the given one.
func (r *reorderBuffer) finish(q *queue, round uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sources[q.life]
	if q.round = round; !slices.ContainsFunc(s.queues, func(other *queue) bool { return other.round < s.round }) {
		s.round, s.roundValid = s.round+1, true
		r.publish()
	}
}

// afterApplied calls say once all deltas now in q have been applied. It omits the call if a delta
// is dropped first, or if a later callback waits for the same deltas. Streams report their
// replication progress this way, which must not count deltas that are only buffered.
func (r *reorderBuffer) afterApplied(q *queue, say func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch last := len(q.reports) - 1; {
	case q.missed != pieces.Slots{}:
	case len(q.held) == 0:
		say()
	case last >= 0 && q.reports[last].after == q.added:
		q.reports[last].notify = say
	default:
		q.reports = append(q.reports, report{q.added, say})
	}
}

// all returns the buffered deltas.
func (r *reorderBuffer) all() (all []*heldDelta) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.sources {
		for _, q := range s.queues {
			all = append(all, q.held...)
		}
	}
	return all
}

// remove deletes the applied (taken) deltas, and runs the callbacks that are due. A delta is lost
// if it has waited too long or could not be applied. remove then drops all of the queue's deltas
// for that slot, and marks the slot for a full copy.
func (r *reorderBuffer) remove(taken, lost func(*heldDelta) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.sources {
		for _, q := range s.queues {
			for _, h := range q.held {
				if lost(h) {
					q.missed.Add(h.Slot)
					q.reports = nil
				}
			}
			q.held = slices.DeleteFunc(q.held, func(h *heldDelta) bool {
				goes := q.missed.Has(h.Slot) || taken(h)
				if goes {
					q.bytes -= len(h.Body) + deltaOverhead
				}
				return goes
			})
			for len(q.reports) > 0 && (len(q.held) == 0 || q.held[0].number > q.reports[0].after) {
				q.reports[0].notify()
				q.reports = q.reports[1:]
			}
		}
	}
	r.publish()
}

// untag removes the transaction tags for which goes returns true. Only the goroutine that calls it
// may read tags without holding mu.
func (r *reorderBuffer) untag(some []*heldDelta, goes func(*heldDelta, pieces.Bond) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range some {
		h.Bonds = slices.DeleteFunc(slices.Clone(h.Bonds), func(b pieces.Bond) bool { return goes(h, b) })
	}
	r.publish()
}

// close withdraws the published snapshot. Otherwise, its rounds would pass for new ones when this
// node next becomes the shard's primary.
func (r *reorderBuffer) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.g.View(func(m *fsm.Machine) { fsm.RegionOf(m).Holds(nil) })
}

// publish gives the state machine a snapshot of the buffer and its rounds, with which it answers
// the shards that collect transactions (pieces.Held). The caller holds mu.
func (r *reorderBuffer) publish() {
	if r.closed {
		return
	}
	held := &pieces.Answer{View: r.view, Since: r.since, Rounds: map[stamp.Life]uint64{}}
	for _, life := range slices.Sorted(maps.Keys(r.sources)) {
		s := r.sources[life]
		if s.roundValid {
			held.Rounds[life] = r.base + s.round
		}
		for _, q := range s.queues {
			for _, h := range q.held {
				held.Pieces = append(held.Pieces, h.Piece)
			}
		}
	}
	r.g.View(func(m *fsm.Machine) { fsm.RegionOf(m).Holds(held) })
}
