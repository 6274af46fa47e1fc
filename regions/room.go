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

// room is where pieces wait at a group's leader: for the other parts of their transaction, for what their writer had seen of a third region, or behind one that
// does (release.go). Those of other slots go on meanwhile. Nothing of it is kept: who leads next fetches them again. Safe for concurrent use.
type room struct {
	g           *store.Group
	view, since uint64
	base        uint64        // of the rounds that others see: no other room has these
	wake        chan struct{} // capacity 1: there are pieces
	dropped     *droppedPieces

	mu      sync.Mutex
	sources map[stamp.Life]*source
}

// source has the queues for the streams from a life. A round is over when each has heard all that the life had begun to write before it.
type source struct {
	queues []*queue
	round  uint64 // that is running, from 1
	heard  bool   // there was one, and nothing that it has brought was dropped since
}

// queue has the pieces of one stream.
type queue struct {
	life    stamp.Life
	held    []*heldPiece // in the order in which they came
	added   uint64       // so far
	bytes   int
	missed  pieces.Slots // whose pieces were dropped, which the stream hasn't heard yet
	reports []report
	round   uint64 // the last that it has finished
}

type heldPiece struct {
	pieces.Piece
	life   stamp.Life // of its queue
	number uint64
	came   time.Time // by this stream
	wait
}

// report says how far a stream is, when the first so many pieces of its queue are taken.
type report struct {
	behind uint64
	say    func()
}

func newRoom(g *store.Group, view, since uint64, dropped *droppedPieces) *room {
	return &room{g: g, view: view, since: since, dropped: dropped, base: uint64(time.Now().UnixNano()), wake: make(chan struct{}, 1), sources: map[stamp.Life]*source{}}
}

// begin returns the queues for so many streams that begin for a life. Those before have ended.
func (r *room) begin(life stamp.Life, streams int) []*queue {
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

// end drops the pieces of a stream.
func (r *room) end(q *queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sources[q.life]
	if len(q.held) > 0 {
		q.round, s.heard = 0, false
	}
	for _, h := range q.held {
		r.dropped.note(pieceName{h.Slot, h.Stamp}, h.wait)
	}
	q.held, q.reports = nil, nil
	r.publish()
}

// add has pieces wait.
func (r *room) add(q *queue, some []*pieces.Piece) {
	if len(some) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, p := range some {
		q.added, q.bytes = q.added+1, q.bytes+len(p.Body)+pieceCost
		h := &heldPiece{Piece: *p, life: q.life, number: q.added, came: now, wait: r.dropped.of(pieceName{p.Slot, p.Stamp}, now)}
		if q.held = append(q.held, h); h.inVain() {
			h.Bonds = nil
		}
	}
	r.publish()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// pieceCost is about what a piece takes beside its body.
const pieceCost = 100

// state returns the last stamp that waits in each slot of a queue, and, once, the slots that have to come whole.
func (r *room) state(q *queue) (last map[uint16]stamp.Stamp, missed pieces.Slots) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last = map[uint16]stamp.Stamp{}
	for _, h := range q.held {
		last[h.Slot] = h.Stamp
	}
	missed, q.missed = q.missed, pieces.Slots{}
	return last, missed
}

// load returns how many bytes wait in a queue, and the round that is running.
func (r *room) load(q *queue) (bytes int, round uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return q.bytes, r.sources[q.life].round
}

// finish notes that a stream has finished the rounds up to one.
func (r *room) finish(q *queue, round uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sources[q.life]
	if q.round = round; !slices.ContainsFunc(s.queues, func(other *queue) bool { return other.round < s.round }) {
		s.round, s.heard = s.round+1, true
		r.publish()
	}
}

// behind calls say when all is taken that waits in a queue, unless something is dropped meanwhile.
func (r *room) behind(q *queue, say func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch last := len(q.reports) - 1; {
	case q.missed != pieces.Slots{}:
	case len(q.held) == 0:
		say()
	case last >= 0 && q.reports[last].behind == q.added:
		q.reports[last].say = say
	default:
		q.reports = append(q.reports, report{q.added, say})
	}
}

// all returns the pieces that wait.
func (r *room) all() (all []*heldPiece) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.sources {
		for _, q := range s.queues {
			all = append(all, q.held...)
		}
	}
	return all
}

// remove removes the pieces that were taken, and those of slots that have to come whole.
func (r *room) remove(taken, lost func(*heldPiece) bool) {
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
			q.held = slices.DeleteFunc(q.held, func(h *heldPiece) bool {
				goes := q.missed.Has(h.Slot) || taken(h)
				if goes {
					q.bytes -= len(h.Body) + pieceCost
				}
				return goes
			})
			for len(q.reports) > 0 && (len(q.held) == 0 || q.held[0].number > q.reports[0].behind) {
				q.reports[0].say()
				q.reports = q.reports[1:]
			}
		}
	}
	r.publish()
}

// unbind takes bonds away from pieces. Only who calls it may read them without the lock.
func (r *room) unbind(some []*heldPiece, goes func(*heldPiece, pieces.Bond) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range some {
		h.Bonds = slices.DeleteFunc(slices.Clone(h.Bonds), func(b pieces.Bond) bool { return goes(h, b) })
	}
	r.publish()
}

// publish has the group say to who asks what waits here.
func (r *room) publish() {
	held := &pieces.Answer{View: r.view, Since: r.since, Rounds: map[stamp.Life]uint64{}}
	for _, life := range slices.Sorted(maps.Keys(r.sources)) {
		s := r.sources[life]
		if s.heard {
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
