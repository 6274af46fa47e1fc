package migration

import (
	"context"
	"encoding/json"
	"math"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// The slot map records the completed steps of a migration. Only the leaders of the source shards
// know the progress of the running steps.

// MoveProgress is the progress of a migration beyond what the slot map records.
type MoveProgress struct {
	Keys  int64 `json:"keys"`  // Keys in the remaining slots.
	Bytes int64 `json:"bytes"` // Their estimated size.
	Sent  int64 `json:"sent"`  // Bytes of those slots that were already sent.

	Rate  int64  `json:"rate"`            // Current bytes per second.
	Tries int64  `json:"tries"`           // Failed attempts.
	Error string `json:"error,omitempty"` // The error of the last failed attempt.
	// Longest time that clients were blocked by a handover, in milliseconds.
	Held int64 `json:"held"`
}

// movesUnderWay holds the progress of the migrations that this node works on.
type movesUnderWay struct {
	mu    sync.Mutex
	moves map[string]*moveProgress
}

// moveProgress tracks one migration. It is safe for concurrent use.
type moveProgress struct {
	mu             sync.Mutex
	now            MoveProgress
	lastSent       time.Time
	bytes, seconds float64   // Sums up to lastSent, in which older chunks count less.
	reported       time.Time // Time of the last log line.
}

// of returns the tracker of a migration, creating it if necessary.
func (m *movesUnderWay) of(id string) *moveProgress {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.moves[id]
	if p == nil {
		if m.moves == nil {
			m.moves = map[string]*moveProgress{}
		}
		p = &moveProgress{lastSent: time.Now()}
		m.moves[id] = p
	}
	return p
}

// all returns the trackers of the migrations in the map, and drops the others.
func (m *movesUnderWay) all(now *slots.Map) map[string]*moveProgress {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]*moveProgress{}
	for id, p := range m.moves {
		if now.MoveOf(id) == nil {
			delete(m.moves, id)
		} else {
			out[id] = p
		}
	}
	return out
}

// The rate covers several steps, because a migration pauses between them for its handover, for deleting
// the moved keys, and for the other migrations of its shard.
const (
	rateHalfLife = 10 * time.Second
	stalledAfter = 10 * time.Second // Without a chunk for so long, the rate is zero.
)

// sent counts bytes sent by the running step.
func (p *moveProgress) sent(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.Sent += int64(bytes)
	p.bytes, p.seconds = p.sums()
	p.bytes, p.lastSent = p.bytes+float64(bytes), time.Now()
}

// sums returns bytes and seconds as of now.
func (p *moveProgress) sums() (bytes, seconds float64) {
	kept := math.Exp2(-time.Since(p.lastSent).Seconds() / rateHalfLife.Seconds())
	return p.bytes * kept, p.seconds*kept + (1-kept)*rateHalfLife.Seconds()/math.Ln2
}

// part records the end of a step.
func (p *moveProgress) part(s *migrationStep, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.Sent, p.now.Held = 0, max(p.now.Held, s.held.Milliseconds())
	if err != nil && err != errMoveEnded {
		p.now.Tries, p.now.Error = p.now.Tries+1, err.Error()
	}
}

// line returns log fields periodically and at the end of a migration, and nil otherwise.
func (p *moveProgress) line(mv *slots.Move) []any {
	p.mu.Lock()
	defer p.mu.Unlock()
	if mv == nil || mv.Ended == 0 && time.Since(p.reported) < reportMoves {
		return nil
	}
	p.reported = time.Now()
	left := slots.Count(mv.Slots)
	return []any{"slots", slots.Count(mv.All) - left, "left", left, "keys", mv.Keys, "bytes", mv.Bytes, "longest-wait-ms", p.now.Held}
}

// shown returns the current progress.
func (p *moveProgress) shown() MoveProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now
	if bytes, seconds := p.sums(); seconds >= 0.9 && time.Since(p.lastSent) < stalledAfter {
		now.Rate = int64(bytes / seconds)
	}
	return now
}

// serveMoving implements core.SvcMoving.
func (mvs *Moves) serveMoving(context.Context, string, []byte) ([]byte, error) {
	return json.Marshal(mvs.movesHere())
}

func (mvs *Moves) movesHere() map[string]MoveProgress {
	m, out := mvs.n.Map(), map[string]MoveProgress{}
	for id, p := range mvs.underWay.all(m) {
		out[id] = p.shown()
	}
	for group, g := range mvs.n.Groups() {
		if g.Serving() == 0 {
			continue
		}
		for _, mv := range m.Moves {
			if mv.Ended != 0 || mv.To == group {
				continue
			}
			set := setOf(mv.Slots)
			for slot := range m.Slots {
				if m.Slots[slot] != group {
					set.Remove(uint16(slot))
				}
			}
			p := out[mv.ID]
			g.View(func(mm *fsm.Machine) {
				if keys := int64(mm.Transfer.KeysIn(&set)); keys > 0 {
					p.Keys += keys
					each := float64(mm.Used()) / float64(mm.Keyspace().Len())
					if mv.Keys >= partKeys/2 { // The rate is in bytes of chunks, which differ from those in memory.
						each = float64(mv.Bytes) / float64(mv.Keys)
					}
					p.Bytes += int64(each * float64(keys))
				}
			})
			out[mv.ID] = p
		}
	}
	return out
}

// Moving returns the progress of all migrations, summed over the nodes that respond within a
// second.
func (mvs *Moves) Moving(ctx context.Context) map[string]MoveProgress {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	m := mvs.n.Map()
	answers := make(chan map[string]MoveProgress, len(m.Nodes)+1)
	asked := 0
	for _, node := range m.Nodes {
		if node.Failed {
			continue
		}
		asked++
		if node.ID == mvs.n.ID() {
			answers <- mvs.movesHere()
			continue
		}
		mvs.n.Mux.Go(node.ID, node.PeerAddr(), core.SvcMoving, nil, time.Second, func(b []byte, err error) {
			var known map[string]MoveProgress
			if err == nil && json.Unmarshal(b, &known) != nil {
				known = nil // Ignore a malformed response.
			}
			answers <- known
		})
	}
	all := map[string]MoveProgress{}
	for range asked {
		select {
		case <-ctx.Done():
			return all
		case known := <-answers:
			for id, p := range known {
				sum := all[id]
				sum.Keys, sum.Bytes, sum.Sent = sum.Keys+p.Keys, sum.Bytes+p.Bytes, sum.Sent+p.Sent
				sum.Rate, sum.Tries, sum.Held = sum.Rate+p.Rate, sum.Tries+p.Tries, max(sum.Held, p.Held)
				if p.Error != "" {
					sum.Error = p.Error
				}
				all[id] = sum
			}
		}
	}
	return all
}
