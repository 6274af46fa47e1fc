package eviction

import (
	"context"
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// This file implements the requests that a node sends to the primaries of its shards to stay within
// maxmemory, because only a primary can evict keys. Each round of eviction first asks for surveys
// (samples of evictable keys), and then sends orders (sizes to shrink to). Writes may be waiting,
// so a round continues without a slow shard, and the others free the memory.

const (
	// replyWait is how long a round waits for a shard before it continues with the others.
	replyWait = 500 * time.Millisecond
	// callTimeout ends a request. A shard gets no other one from this node in the meantime.
	callTimeout = 5 * time.Second
	// failedFor is how long a shard is left out after an error, so that the others take over.
	failedFor = 250 * time.Millisecond
)

// A request is the body of core.SvcEvict. Without an order, it asks for a survey.
type request struct {
	Group uint32               `json:"group"`
	Order *store.EvictionOrder `json:"order,omitempty"`
	// Limit is the sender's memory limit, and Settings the revision of the settings from which it
	// was computed (Gauge.Limit). They let the primary recognize an outdated limit.
	Limit    int64  `json:"limit"`
	Settings uint64 `json:"settings"`
	// Full means that the sender is too far over its limit. It makes the shard's writes wait until
	// the sender's next request, or for at most replyWait. The primary would not hold them
	// otherwise, because its own node may have free memory.
	Full bool `json:"full,omitempty"`
}

// A reply answers a request.
type reply struct {
	store.EvictionSurvey
	Freed int64 `json:"freed,omitempty"`

	group   uint32
	awaited bool // The shard was not known to be slow.
}

// serve implements core.SvcEvict.
func (c *Coordinator) serve(ctx context.Context, from string, body []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	g, err := c.leaders.LedGroup(req.Group)
	if err != nil {
		return nil, err
	}
	limit, _ := c.Limit()
	settings := c.n.Map().Settings
	// If maxmemory was raised or removed, the sender may not have applied that yet. Its request is
	// then ignored, because it would evict keys that now fit.
	raised := limit == 0 || limit > req.Limit && settings != nil && settings.Revision > req.Settings
	c.shard(req.Group).hold(from, req.Full && !raised && from != c.n.ID())
	var r reply
	switch {
	case raised:
	case req.Order == nil:
		r.EvictionSurvey = g.Eviction.Survey()
	default:
		if r.Freed, r.MemoryUsage, err = g.Eviction.Evict(ctx, *req.Order); err != nil {
			return nil, err
		}
	}
	return json.Marshal(r)
}

// A link is the state of this node's requests to a shard's primary.
type link struct {
	busy atomic.Bool // A request is in progress, or has just failed.
	slow atomic.Bool // The last request failed or was late, so rounds do not wait for the next one.
}

// survey returns the shards that have reported evictable keys in time, sorted, and their surveys.
func (c *Coordinator) survey(common request) (ids []uint32, surveys []store.EvictionSurvey) {
	var requests []request
	for common.Group = range c.n.Groups() {
		requests = append(requests, common)
	}
	c.exchange(requests, func(r reply) bool {
		if r.Keys > 0 && r.Evictable > 0 && len(r.Drawn) > 0 {
			i, _ := slices.BinarySearch(ids, r.group)
			ids, surveys = slices.Insert(ids, i, r.group), slices.Insert(surveys, i, r.EvictionSurvey)
		}
		return len(ids) > 0
	})
	return ids, surveys
}

// order sends orders to shards, and waits for those that respond in time.
func (c *Coordinator) order(common request, orders map[uint32]store.EvictionOrder) {
	var requests []request
	for id, o := range orders {
		common.Group, common.Order = id, &o
		requests = append(requests, common)
	}
	c.exchange(requests, nil)
}

// exchange sends requests concurrently, and passes their replies to take, which may be nil. It waits
// for slow shards only until take reports that it has enough.
func (c *Coordinator) exchange(requests []request, take func(reply) (enough bool)) {
	replies, pending, awaited := make(chan reply, len(requests)), 0, 0
	for _, req := range requests {
		l := &c.shard(req.Group).link
		if l.busy.Swap(true) {
			continue
		}
		r := reply{group: req.Group, awaited: !l.slow.Load()}
		if pending++; r.awaited {
			awaited++
		}
		c.n.Spawn(func() { replies <- c.call(l, req, r) })
	}
	late, timeout := time.After(replyWait), time.After(callTimeout)
	for enough := take == nil; pending > 0 && (awaited > 0 || !enough); {
		select {
		case r := <-replies:
			if pending--; r.awaited {
				awaited--
			}
			enough = take == nil || take(r)
		case <-late:
			awaited = 0
		case <-timeout:
			return
		case <-c.n.Stop:
			return
		}
	}
}

// call sends a request and returns r with the response, or unchanged after an error.
func (c *Coordinator) call(l *link, req request, r reply) reply {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	start, answer := time.Now(), r
	err := c.leaders.CallLeader(ctx, req.Group, core.SvcEvict, req, &answer)
	l.slow.Store(err != nil || time.Since(start) > replyWait)
	if err != nil {
		time.AfterFunc(failedFor, func() { l.busy.Store(false) })
		return r
	}
	// The local replica may not have applied the deletions yet. Record the primary's usage, so that
	// this lag does not cause further evictions.
	if g := c.n.Groups()[req.Group]; g != nil {
		g.Eviction.Expect(answer.MemoryUsage)
	}
	c.freed.Add(answer.Freed)
	l.busy.Store(false)
	return answer
}
