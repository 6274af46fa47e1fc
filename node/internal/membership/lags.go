package membership

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// Only a shard's leader knows how far its followers lag. A server in plain mode reports one lag for
// each replica, so its primary collects those of the other leaders.

// lagsWithin is how long the primary waits for another leader, apart from the distance.
const lagsWithin = 300 * time.Millisecond

// Lags returns the longest lag of each other node in the shards that this node leads.
func (r *Replication) Lags() map[string]time.Duration {
	lags := map[string]time.Duration{}
	for _, g := range r.n.Groups() {
		keepLongest(lags, g.FollowerLags())
	}
	return lags
}

func keepLongest(lags, more map[string]time.Duration) {
	for id, lag := range more {
		lags[id] = max(lags[id], lag)
	}
}

// serveLags implements core.SvcLags.
func (r *Replication) serveLags(context.Context, string, []byte) ([]byte, error) {
	return json.Marshal(r.Lags())
}

// askLags begins to collect the lags from all leaders. await returns those that have arrived in
// time.
func (r *Replication) askLags(m *slots.Map) (await func() map[string]time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), lagsWithin+r.n.Mux.Distance())
	lags := r.Lags()
	var mu sync.Mutex // Guards lags.
	var asking sync.WaitGroup
	for id := range m.ByLeader() {
		if node := m.Nodes[id]; node != nil && id != r.n.ID() && m.Sharded() {
			asking.Go(func() {
				var theirs map[string]time.Duration
				if r.n.Call(ctx, id, node.PeerAddr(), core.SvcLags, nil, &theirs) == nil {
					mu.Lock()
					defer mu.Unlock()
					keepLongest(lags, theirs)
				}
			})
		}
	}
	return func() map[string]time.Duration {
		defer cancel()
		asking.Wait()
		return lags
	}
}
