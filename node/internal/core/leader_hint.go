package core

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/slots"
)

// A link between two nodes can fail while a third reaches both. Then no election comes, as the majority hears the leader; but
// the node that doesn't would reply to its clients that the cluster is down, though they may reach the leader well. So a node that
// misses a leader asks the others whom they hear.
//
// When the leader itself has failed, all lose it at about the same time, and one that notices later must not send clients to it:
// only who has heard the leader within a part of the time after which others miss it may say so.

const (
	hintLasts = 500 * time.Millisecond
	hintPause = 20 * time.Millisecond // between two questions for the same group
)

// leaderHint is what others have said of a group's leader.
type leaderHint struct {
	node  string // "": none has named one
	term  uint64
	said  time.Time
	asked time.Time
}

// HintedLeader returns the leader that others hear, "" if none has named one a moment ago.
func (l *Leaders) HintedLeader(group uint32) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.others[group]; h != nil && time.Since(h.said) < hintLasts {
		return h.node
	}
	return ""
}

// mayAsk reports whether it is time for another question, and notes it.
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

// said notes an answer. An older term counts when nothing newer has been said for a while.
func (l *Leaders) said(group uint32, node string, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.others[group]; h != nil && (term >= h.term || time.Since(h.said) >= hintLasts) {
		h.node, h.term, h.said = node, term, time.Now()
	}
}

// RequestHints asks the nodes that have a replica of a group who leads it. It doesn't wait: see leaderHeard.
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

// serveHeard runs where the peer port is read.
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
