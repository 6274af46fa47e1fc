package core

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/slots"
)

// The link between two nodes can fail while a third reaches both. There is no election, because the
// majority still hears the leader. The isolated follower would report that the cluster is down,
// although its clients may be able to reach the leader. A node without a leader therefore asks its
// peers for a hint.
//
// If the leader itself has failed, a peer that has not noticed yet must not direct clients to it. A
// node therefore gives a hint only if it has heard the leader within a fraction of the election
// timeout.

const (
	hintLasts = 500 * time.Millisecond
	hintPause = 20 * time.Millisecond // Minimum interval between requests for one group.
)

// leaderHint is a group's leader according to other nodes.
type leaderHint struct {
	node  string // Empty if no peer has named one.
	term  uint64
	said  time.Time
	asked time.Time
}

// HintedLeader returns the leader from a recent hint, or "".
func (l *Leaders) HintedLeader(group uint32) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.others[group]; h != nil && time.Since(h.said) < hintLasts {
		return h.node
	}
	return ""
}

// mayAsk reports whether another request is due, and if so records it.
func (l *Leaders) mayAsk(group uint32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.others == nil {
		l.others = map[uint32]*leaderHint{}
	}
	h := l.others[group]
	if h == nil {
		h = &leaderHint{}
		l.others[group] = h
	}
	if time.Since(h.asked) < hintPause {
		return false
	}
	h.asked = time.Now()
	return true
}

// said records a hint. An older term is accepted only after the newer hint has expired.
func (l *Leaders) said(group uint32, node string, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.others[group]; h != nil && (term >= h.term || time.Since(h.said) >= hintLasts) {
		h.node, h.term, h.said = node, term, time.Now()
	}
}

// RequestHints asks a group's members who leads it, without blocking. HintedLeader returns the
// result.
func (l *Leaders) RequestHints(m *slots.Map, group uint32, members []string) {
	if !l.mayAsk(group) {
		return
	}
	req := binary.BigEndian.AppendUint32(nil, group)
	asked := 0
	for _, id := range members {
		node := m.Nodes[id]
		if node == nil || id == l.n.ID() || !l.n.Mux.Up(id) {
			continue
		}
		if asked++; asked > SampleSize {
			return
		}
		l.n.Mux.Go(id, node.PeerAddr(), SvcHeard, req, hintLasts, func(b []byte, err error) {
			if err == nil && len(b) > 8 && m.Nodes[string(b[8:])] != nil {
				l.said(group, string(b[8:]), binary.BigEndian.Uint64(b))
			}
		})
	}
}

// serveHeard implements SvcHeard. It runs on the connection's read loop and must not block.
func (l *Leaders) serveHeard(_ string, req, dst []byte) []byte {
	if len(req) != 4 {
		return dst
	}
	r := l.n.Replica(binary.BigEndian.Uint32(req))
	if r == nil {
		return dst
	}
	leader := r.HearsLeader()
	if leader == "" || l.RecentlyExited(leader) {
		return dst
	}
	return append(binary.BigEndian.AppendUint64(dst, r.Status().Term), leader...)
}
