package migration

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// How far moves of slots have got. The map has what has arrived; the leaders of the groups that have the slots know what is on its way.

// MoveProgress is how far a move has got beyond what the map says of it.
type MoveProgress struct {
	Keys  int64 `json:"keys"`  // in the slots that are still to be moved
	Bytes int64 `json:"bytes"` // of them, estimated
	Sent  int64 `json:"sent"`  // bytes of these slots that were sent already

	Rate  int64  `json:"rate"`            // bytes a second at the moment
	Tries int64  `json:"tries"`           // that have failed
	Error string `json:"error,omitempty"` // of the last one that has
	Held  int64  `json:"held"`            // ms, the longest time that clients had to wait for slots to change their owner
}

// movesUnderWay is what this node knows of the moves that it works on.
type movesUnderWay struct {
	mu    sync.Mutex
	moves map[string]*moveProgress
}

// moveProgress is one of them. Safe for concurrent use.
type moveProgress struct {
	mu       sync.Mutex
	now      MoveProgress
	window   time.Time // since when bytes are counted for the rate
	counted  int64
	reported time.Time // when the log had a line about it
}

// of returns the progress of a move, a new one if there is none.
func (m *movesUnderWay) of(id string) *moveProgress {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.moves[id]
	if p == nil {
		if m.moves == nil {
			m.moves = map[string]*moveProgress{}
		}
		p = &moveProgress{window: time.Now()}
		m.moves[id] = p
	}
	return p
}

// all returns the progress of the moves that a map still has, and forgets the others.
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

// rateOver is the time over which the rate is measured.
const rateOver = time.Second

// sent counts bytes that were sent of a part that is on its way.
func (p *moveProgress) sent(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.Sent += int64(bytes)
	p.counted += int64(bytes)
	if d := time.Since(p.window); d >= rateOver {
		p.now.Rate = int64(float64(p.counted) / d.Seconds())
		p.window, p.counted = time.Now(), 0
	}
}

// part notes the end of a part.
func (p *moveProgress) part(s *migrationStep, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.Sent, p.now.Held = 0, max(p.now.Held, s.held.Milliseconds())
	if err != nil && err != errMoveEnded {
		p.now.Tries, p.now.Error = p.now.Tries+1, err.Error()
	}
}

// line returns what the log should say about a move, at its end and once in a while, else nil.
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

// shown returns the progress as it is now.
func (p *moveProgress) shown() MoveProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now
	if time.Since(p.window) > 3*rateOver {
		now.Rate = 0 // nothing was sent since
	}
	return now
}

// serveMoving implements svcMoving.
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
					p.Bytes += int64(float64(mm.Used()) / float64(mm.Keyspace().Len()) * float64(keys))
				}
			})
			out[mv.ID] = p
		}
	}
	return out
}

// Moving returns how far the moves have got, as far as the nodes answer at once.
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
				known = nil // a node that doesn't make sense shows nothing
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
