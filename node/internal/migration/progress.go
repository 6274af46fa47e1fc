package migration

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file measures the progress of slot migrations, for status reports and the log. A migration
// moves slots and their keys to another shard in steps, each with a limited number of slots.
//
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
	// Longest time that clients were blocked while a step's slots changed owner, in milliseconds.
	Held int64 `json:"held"`
}

// movesUnderWay holds the progress of the migrations that this node works on.
type movesUnderWay struct {
	mu    sync.Mutex
	moves map[string]*moveProgress
	rates map[uint32]*transferRate // By source shard.
}

// moveProgress tracks one migration. It is safe for concurrent use.
type moveProgress struct {
	mu       sync.Mutex
	now      MoveProgress
	running  map[uint32]int64 // The parts of now.Sent, by source shard.
	reported time.Time        // Time of the last log line.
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
		p = &moveProgress{running: map[uint32]int64{}}
		m.moves[id] = p
	}
	return p
}

// all returns the trackers of the migrations in the map, and drops the others.
func (m *movesUnderWay) all(now *slots.Map) map[string]*moveProgress {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.rates, func(shard uint32, _ *transferRate) bool { return now.Groups[shard] == nil })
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

// rateOf returns the rate at which a shard sends keys.
func (m *movesUnderWay) rateOf(shard uint32) *transferRate {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.rates == nil {
		m.rates = map[uint32]*transferRate{}
	}
	if m.rates[shard] == nil {
		m.rates[shard] = new(transferRate)
	}
	return m.rates[shard]
}

// sent counts bytes sent by the running step of a shard.
func (p *moveProgress) sent(shard uint32, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.Sent += int64(bytes)
	p.running[shard] += int64(bytes)
}

// part records the end of a step. Its bytes no longer count as Sent, because its slots have either
// moved or must be sent again.
func (p *moveProgress) part(s *migrationStep, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.Sent, p.now.Held = p.now.Sent-p.running[s.from], max(p.now.Held, s.held.Milliseconds())
	delete(p.running, s.from)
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
	return p.now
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
		left, total := map[string]MoveProgress{}, int64(0)
		for _, mv := range m.Moves {
			if mv.Ended == 0 && mv.To != group {
				if left[mv.ID] = remaining(m, g, mv); !mv.Paused {
					total += left[mv.ID].Bytes
				}
			}
		}
		// A shard's migrations take turns, so they share its rate.
		rate := mvs.underWay.rateOf(group).current()
		for id, l := range left {
			p := out[id]
			if p.Keys, p.Bytes = p.Keys+l.Keys, p.Bytes+l.Bytes; l.Bytes > 0 && !m.MoveOf(id).Paused {
				p.Rate += int64(rate * float64(l.Bytes) / float64(total))
			}
			out[id] = p
		}
	}
	return out
}

// remaining returns the keys that a shard has still to move, and estimates the bytes to send for
// them. It uses the average of the keys moved so far or, until there are enough of those, the
// shard's memory usage per key.
func remaining(m *slots.Map, g *store.Group, mv *slots.Move) (p MoveProgress) {
	const (
		sample       = 1000 // Keys.
		onlyInMemory = 48   // Bytes of a key's memory usage that are not sent.
	)
	set, group := setOf(mv.Slots), g.ID()
	for slot := range m.Slots {
		if m.Slots[slot] != group {
			set.Remove(uint16(slot))
		}
	}
	g.View(func(mm *fsm.Machine) {
		each := max(float64(mm.Used())/float64(max(mm.Keyspace().Len(), 1))-onlyInMemory, 1)
		if p.Keys = int64(mm.Transfer.KeysIn(&set)); mv.Keys >= sample {
			each = float64(mv.Bytes) / float64(mv.Keys)
		}
		p.Bytes = int64(each * float64(p.Keys))
	})
	return p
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
