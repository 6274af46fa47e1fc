package routing

import (
	"context"
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Leaders notify replicas of what is committed when no entry follows that would do so: see store/commit_flush.go. With many groups, each
// with few writes, that would cost as much as the writes. So a node asks for it while clients read there (READONLY).

const (
	readersReported = 5 * time.Second        // how often a node says so
	readersLast     = 3 * readersReported    // for how long others believe it
	readersNew      = 200 * time.Millisecond // after which they surely go by it
)

// readers is which nodes have clients that read at replicas. The zero value works; safe for concurrent use.
type readers struct {
	reported atomic.Int64 // when this node last said that it has some, in nanoseconds of Unix time
	first    atomic.Int64 // when it said so after it had none

	mu    sync.Mutex
	until map[string]time.Time // others
	news  chan struct{}        // closed when one comes; nil: nobody waits for it
}

// ReadsReplica is called when a client reads a slot at this node's replica. The first one after a while waits until the replica
// has what was acknowledged, if its leader answers: it may have written that, and the leader isn't notifying this node yet.
func (rd *Reads) ReadsReplica(slot int) {
	rd.NoteReader()
	if time.Now().UnixNano()-rd.readers.first.Load() > int64(readersNew) {
		return
	}
	if g := rd.n.GroupOfSlot(slot); g != nil {
		rd.catchUp(g)
	}
}

// NoteReader is called when a client reads at this node's replicas, or is about to.
func (rd *Reads) NoteReader() {
	now, reported := time.Now().UnixNano(), rd.readers.reported.Load()
	if now-reported < int64(readersReported) || !rd.n.ClusterMode() || !rd.readers.reported.CompareAndSwap(reported, now) {
		return
	}
	if now-reported >= int64(readersLast) {
		rd.readers.first.Store(now)
	}
	for id, node := range rd.n.Map().Nodes {
		if id != rd.n.ID() {
			rd.n.Mux.Go(id, node.PeerAddr(), core.SvcReaders, nil, time.Second, func([]byte, error) {}) // it is said again
		}
	}
}

// serveReaders runs where the peer port is read.
func (rd *Reads) serveReaders(from string, _, dst []byte) []byte {
	rd.readers.note(from)
	return dst
}

// note notes that a node has readers.
func (r *readers) note(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.until == nil {
		r.until = map[string]time.Time{}
	}
	r.until[node] = time.Now().Add(readersLast)
	if r.news != nil {
		close(r.news)
		r.news = nil
	}
}

// now returns the nodes that have readers, and what closes when there is another one.
func (r *readers) now() (nodes map[string]bool, news <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	nodes = map[string]bool{}
	for id, until := range r.until {
		if time.Now().Before(until) {
			nodes[id] = true
		} else {
			delete(r.until, id)
		}
	}
	if r.news == nil {
		r.news = make(chan struct{})
	}
	return nodes, r.news
}

// NotifyCommitted has replicas with readers know what is committed. ctx ends with the leadership.
func (rd *Reads) NotifyCommitted(ctx context.Context, g *store.Group) {
	rd.n.WaitUntil(ctx, func() bool { return g.Serving() != 0 })
	sent := map[string]uint64{} // index of the last mark that a node was sent
	for ctx.Err() == nil && !rd.n.Stopping() && g.Serving() != 0 {
		to, news := rd.listening(g)
		if len(to) == 0 {
			select {
			case <-news:
			case <-ctx.Done():
			case <-rd.n.Stop:
			}
			continue
		}
		last := uint64(math.MaxUint64)
		for _, s := range to {
			last = min(last, sent[string(s.ID)])
		}
		mark, ok := g.FlushCommit(last, ctx.Done(), rd.n.Stop, news)
		if !ok {
			continue
		}
		message := appendMark(binary.BigEndian.AppendUint32(nil, g.ID()), mark)
		to, _ = rd.listening(g) // another one may have come
		for _, s := range to {
			sent[string(s.ID)] = mark.Index
			rd.n.Mux.Go(slots.NodeOf(string(s.ID)), string(s.Address), core.SvcCommitted, message, time.Second, func([]byte, error) {}) // who misses it hears it from Raft
		}
	}
}

// listening returns the replicas of a group at whose nodes clients read, and what closes when there are others.
func (rd *Reads) listening(g *store.Group) (to []raft.Server, news <-chan struct{}) {
	nodes, news := rd.readers.now()
	for _, s := range g.Members() {
		if nodes[slots.NodeOf(string(s.ID))] {
			to = append(to, s)
		}
	}
	return to, news
}

// serveCommitted implements svcCommitted.
func (rd *Reads) serveCommitted(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) != 4+markSize {
		return nil, errMark
	}
	if g := rd.n.Groups()[binary.BigEndian.Uint32(req)]; g != nil {
		g.Learn(readMark(req[4:]))
	}
	return nil, nil
}
