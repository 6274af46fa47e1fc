package core

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file reserves memory on other nodes for a large command, before it is sent to them. A node
// cannot refuse a message or a log entry once it arrives, and its free memory can differ much from
// the sender's: it may be writing a snapshot, or receiving large commands from other nodes.
//
// The sender could instead use only a third of its own free memory if there are three primaries.
// That needs no messages, but refuses commands that fit, and assumes that all nodes are equal.
//
// A silent node counts as having the memory, so that a failed node blocks no writes. One that is
// alive but slow to answer does not, because it is probably collecting garbage to make room.

const (
	// memoryCallTimeout limits one request.
	memoryCallTimeout = time.Second
	// memoryPatience is the least time for which a sender repeats its request, because memory is
	// often freed soon.
	memoryPatience = 2 * time.Second
	// reservationLife ends a reservation whose release was lost.
	reservationLife = 10 * time.Second
)

// memoryRequest is the request of SvcReserve.
type memoryRequest struct {
	ID    uint64 `json:"id"`
	Shard uint32 `json:"shard,omitempty"` // If set, only a node that applies its log needs memory.
	Bytes uint64 `json:"bytes,omitempty"` // Zero releases the reservation.
	// Limit, if set, is the sender's memory limit. The request then reserves nothing, and its reply is
	// a shortage; see ShortOfMemory.
	Limit int64 `json:"limit,omitempty"`
}

// ReserveAt reserves bytes on each of the nodes other than this one, unless the bytes are few. If
// shard is not zero, that concerns only the nodes that apply its log. After success, the caller must
// call release. Both may block for a few seconds.
func (c *Core) ReserveAt(nodes []string, shard uint32, bytes int64) (release func(), ok bool) {
	if headroom.Negligible(bytes) {
		return func() {}, true
	}
	req := memoryRequest{ID: rand.Uint64(), Shard: shard, Bytes: uint64(bytes)}
	alive := nodesWhere(c.connectedOthers(nodes), c.isAlive)
	release = func() {
		nodesWhere(alive, func(to *slots.Node) bool { return c.lacksMemory(to, memoryRequest{ID: req.ID}) })
	}
	// Of two nodes that wait for each other's memory, one should give up first.
	deadline := time.Now().Add(memoryPatience + rand.N(memoryPatience/2))
	for lacking, pause := alive, 10*time.Millisecond; ; pause = min(2*pause, memoryPatience/8) {
		lacking = nodesWhere(lacking, func(to *slots.Node) bool { return c.lacksMemory(to, req) && c.isAlive(to) })
		if len(lacking) == 0 {
			return release, true
		}
		if time.Now().After(deadline) || !c.Sleep(context.Background(), pause) {
			c.Log.Warn("refused a large command, because another node lacks the memory for it", "bytes", bytes, "node", lacking[0].ID)
			release()
			return nil, false
		}
	}
}

// shortage is a node's answer to ShortOfMemory.
type shortage struct {
	Low       bool `json:"low,omitempty"`
	InReserve bool `json:"inReserve,omitempty"`
}

// ShortOfMemory implements store.GroupOptions.ShortOfMemory. It ignores a node whose limit is clearly
// lower than this one's, so that one small or overloaded machine cannot stop all writes.
func (c *Core) ShortOfMemory(nodes []string, shard uint32) (node string, inReserve bool) {
	req := memoryRequest{Shard: shard, Limit: max(headroom.EffectiveLimit(), 1)}
	var worse atomic.Bool
	short := nodesWhere(c.connectedOthers(nodes), func(to *slots.Node) bool {
		var s shortage
		if err := c.askAboutMemory(to, req, &s); err == nil && s.InReserve {
			worse.Store(true)
		}
		return s.Low
	})
	if len(short) == 0 {
		return "", false
	}
	return short[0].ID, worse.Load()
}

// ownShortage answers ShortOfMemory.
func (c *Core) ownShortage(ctx context.Context, req memoryRequest) shortage {
	if c.Groups()[req.Shard] == nil || headroom.EffectiveLimit() < req.Limit/8*7 {
		return shortage{}
	}
	c.catchUpIfShort(ctx, req.Limit/16)
	low := headroom.Low(0)
	return shortage{low, low && headroom.InReserve()}
}

func (c *Core) connectedOthers(nodes []string) (others []*slots.Node) {
	for _, id := range nodes {
		if to := c.Map().Nodes[id]; to != nil && id != c.ID() && c.Mux.Up(id) {
			others = append(others, to)
		}
	}
	return others
}

// nodesWhere tests the nodes concurrently, and returns those that pass.
func nodesWhere(nodes []*slots.Node, test func(*slots.Node) bool) (passed []*slots.Node) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, to := range nodes {
		calls.Go(func() {
			if test(to) {
				mu.Lock()
				defer mu.Unlock()
				passed = append(passed, to)
			}
		})
	}
	calls.Wait()
	return passed
}

// isAlive sends a request that a node answers without waiting for anything. If that has failed, it
// does not wait for the node again until it has sent something.
func (c *Core) isAlive(to *slots.Node) bool {
	heard := c.Mux.Heard(to.ID)
	if since, found := c.silentSince.Load(to.ID); found && !heard.IsZero() && heard.Equal(since.(time.Time)) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), memoryCallTimeout)
	defer cancel()
	_, err := c.Mux.Call(ctx, to.ID, to.PeerAddr(), SvcStatus, make([]byte, 4))
	if err != nil {
		c.silentSince.Store(to.ID, heard)
	}
	return err == nil
}

// lacksMemory sends a request, and reports whether the node has declined it or is too slow.
func (c *Core) lacksMemory(to *slots.Node, req memoryRequest) bool {
	var granted bool
	if err := c.askAboutMemory(to, req, &granted); err != nil {
		// Other errors include that of an earlier release, which lacks the service.
		return errors.Is(err, peer.ErrTimeout)
	}
	return !granted
}

func (c *Core) askAboutMemory(to *slots.Node, req memoryRequest, reply any) error {
	ctx, cancel := context.WithTimeout(context.Background(), memoryCallTimeout)
	defer cancel()
	err := c.Call(ctx, to.ID, to.PeerAddr(), SvcReserve, req, reply)
	if err != nil && ctx.Err() != nil {
		return peer.ErrTimeout
	}
	return err
}

// A remoteReservation is memory that this node keeps for another node's command.
type remoteReservation struct {
	bytes  int64
	expiry *time.Timer
}

// ServeReserve implements SvcReserve.
func (c *Core) ServeReserve(ctx context.Context, _ string, body []byte) ([]byte, error) {
	var req memoryRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	const beyondAnyMachine = 1 << 50 // The meter's sums must not overflow.
	bytes, groups := int64(min(req.Bytes, beyondAnyMachine)), c.Groups()
	switch held, found := c.reservations.Load(req.ID); {
	case req.Limit > 0:
		return json.Marshal(c.ownShortage(ctx, req))
	case found && bytes == 0:
		c.catchUpIfShort(ctx, held.(*remoteReservation).bytes) // The command may not have run here yet.
		c.endReservation(req.ID)
	case found, bytes == 0, len(groups) == 0, req.Shard != 0 && groups[req.Shard] == nil:
	default:
		c.catchUpIfShort(ctx, bytes) // Entries that the sender has applied may still take or free memory.
		if ctx.Err() != nil || !headroom.TakeReserve(bytes) {
			return json.Marshal(false)
		}
		r := &remoteReservation{bytes, time.AfterFunc(reservationLife, func() { c.endReservation(req.ID) })}
		if _, repeated := c.reservations.LoadOrStore(req.ID, r); repeated {
			headroom.Give(bytes)
		}
	}
	return json.Marshal(true)
}

func (c *Core) endReservation(id uint64) {
	if held, found := c.reservations.LoadAndDelete(id); found {
		r := held.(*remoteReservation)
		r.expiry.Stop()
		headroom.Give(r.bytes)
	}
}

// catchUpIfShort briefly waits for the node to apply its logs, unless much more than the bytes is free.
func (c *Core) catchUpIfShort(ctx context.Context, bytes int64) {
	if headroom.Left()-headroom.Promised() < 4*bytes {
		ctx, cancel := context.WithTimeout(ctx, memoryCallTimeout/2)
		defer cancel()
		store.AwaitAllApplied(ctx, c.Stop)
	}
}
