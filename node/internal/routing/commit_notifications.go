package routing

import (
	"context"
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A follower normally learns of a commit with the next entry. If no entry follows, the leader can
// notify it explicitly (see store/commit_flush.go). With many lightly loaded shards, that would
// cost as much as the writes themselves. A node therefore requests notifications only while its
// clients read from replicas (READONLY). Notifications exist only in cluster mode. Each consists of
// the shard's ID and the leader's log position (a store.Mark).

const (
	readersReported = 5 * time.Second     // How often a node renews its request.
	readersLast     = 3 * readersReported // How long a request is valid.
	// Time after which leaders are assumed to have received it.
	readersNew = 200 * time.Millisecond
)

// readers tracks the nodes whose clients read from replicas. The zero value is ready to use, and it
// is safe for concurrent use.
type readers struct {
	reported atomic.Int64 // When this node last announced readers, in monotonic ns.
	first    atomic.Int64 // When it first did so after a period without readers.

	mu    sync.Mutex
	until map[string]time.Time // Expiry of each peer's request.
	news  chan struct{}        // Closed on the next request; nil if there is no waiter.
}

// ReadsReplica is called when a client reads a slot from the local replica. After an idle period,
// it waits until the replica has all acknowledged writes, provided that the leader responds. The
// client may have made those writes, and the leader is not notifying this node yet.
func (rd *Reads) ReadsReplica(slot int) {
	rd.NoteReader()
	if monotonic.Since(rd.readers.first.Load()) > readersNew {
		return
	}
	if g := rd.n.GroupOfSlot(slot); g != nil {
		rd.catchUp(g)
	}
}

// NoteReader is called when a client reads from local replicas, or is about to. It asks all other
// nodes for notifications, at most once per readersReported.
func (rd *Reads) NoteReader() {
	now, reported := monotonic.Now(), rd.readers.reported.Load()
	if now-reported < int64(readersReported) || !rd.n.ClusterMode() || !rd.readers.reported.CompareAndSwap(reported, now) {
		return
	}
	if now-reported >= int64(readersLast) {
		rd.readers.first.Store(now)
	}
	for id, node := range rd.n.Map().Nodes {
		if id != rd.n.ID() {
			// A lost request is repeated.
			rd.n.Mux.Go(id, node.PeerAddr(), core.SvcReaders, nil, time.Second, func([]byte, error) {})
		}
	}
}

// serveReaders runs on the connection's read loop and must not block.
func (rd *Reads) serveReaders(from string, _, dst []byte) []byte {
	rd.readers.note(from)
	return dst
}

// note records that a node has readers.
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

// now returns the nodes that have readers, and a channel that is closed on the next request.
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

// NotifyCommitted sends commit notifications to replicas with readers. ctx ends when leadership is
// lost.
func (rd *Reads) NotifyCommitted(ctx context.Context, g *store.Group) {
	rd.n.WaitUntil(ctx, func() bool { return g.Serving() != 0 })
	sent := map[string]uint64{} // Last index sent to each replica.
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
		to, _ = rd.listening(g) // The set may have grown.
		for _, s := range to {
			sent[string(s.ID)] = mark.Index
			// Raft makes up for a lost notification.
			rd.n.Mux.Go(slots.NodeOf(string(s.ID)), string(s.Address), core.SvcCommitted, message, time.Second, func([]byte, error) {})
		}
	}
}

// listening returns the members of a shard whose nodes have readers, and a channel that is closed
// when that set may have grown.
func (rd *Reads) listening(g *store.Group) (to []raft.Server, news <-chan struct{}) {
	nodes, news := rd.readers.now()
	for _, s := range g.Members() {
		if nodes[slots.NodeOf(string(s.ID))] {
			to = append(to, s)
		}
	}
	return to, news
}

// serveCommitted implements core.SvcCommitted.
func (rd *Reads) serveCommitted(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) != 4+markSize {
		return nil, errMark
	}
	if g := rd.n.Groups()[binary.BigEndian.Uint32(req)]; g != nil {
		g.Learn(readMark(req[4:]))
	}
	return nil, nil
}
