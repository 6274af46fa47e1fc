package core

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file asks other nodes whether they have the memory for a large command, before it is sent to
// them. A node cannot refuse a message or a log entry once it arrives, and its free memory can
// differ much from the sender's: it may be writing a snapshot, or serving a large command itself.
//
// The other node reserves nothing. The sender reserves its own memory first, so of two nodes that
// ask each other, at least one sees the other's reservation. Remote reservations would also cover a
// third node exactly, but would need to be released, and to expire if that fails.
//
// A silent node counts as having the memory, so that a failed node blocks no writes. One that is
// alive but slow to answer does not, because it is probably collecting garbage to make room.

const (
	// memoryCallTimeout limits one question.
	memoryCallTimeout = time.Second
	// memoryPatience is the least time for which a sender repeats its question, because memory is
	// often freed soon.
	memoryPatience = 2 * time.Second
)

// FitsAt reports whether each of the nodes, other than this one, can allocate the bytes. It calls
// bytes for each attempt, and may block for a few seconds. It asks nobody about small amounts.
func (c *Core) FitsAt(nodes []string, bytes func() int64) bool {
	// Of two nodes that wait for each other's memory, one should give up first.
	deadline := time.Now().Add(memoryPatience + rand.N(memoryPatience/2))
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, memoryPatience/8) {
		n := bytes()
		if headroom.Negligible(n) {
			return true
		}
		if nodes = c.lackingMemory(nodes, n); len(nodes) == 0 {
			return true
		}
		if time.Now().After(deadline) || !c.Sleep(context.Background(), pause) {
			c.Log.Warn("refused a large command, because other nodes lack the memory for it", "bytes", n, "nodes", nodes)
			return false
		}
	}
}

// lackingMemory returns the nodes that are alive, and do not confirm that the bytes fit.
func (c *Core) lackingMemory(nodes []string, bytes int64) []string {
	lacking := make([]string, len(nodes))
	var calls sync.WaitGroup
	for i, id := range nodes {
		if to := c.Map().Nodes[id]; to != nil && id != c.ID() && c.Mux.Up(id) {
			calls.Go(func() {
				if c.isAlive(to) && c.lacksMemory(to, bytes) {
					lacking[i] = id
				}
			})
		}
	}
	calls.Wait()
	return slices.DeleteFunc(lacking, func(id string) bool { return id == "" })
}

// isAlive sends a request that a node answers without waiting for anything.
func (c *Core) isAlive(to *slots.Node) bool {
	ctx, cancel := context.WithTimeout(context.Background(), memoryCallTimeout)
	defer cancel()
	_, err := c.Mux.Call(ctx, to.ID, to.PeerAddr(), SvcStatus, make([]byte, 4))
	return err == nil
}

func (c *Core) lacksMemory(to *slots.Node, bytes int64) bool {
	ctx, cancel := context.WithTimeout(context.Background(), memoryCallTimeout)
	defer cancel()
	var fits bool
	if err := c.Call(ctx, to.ID, to.PeerAddr(), SvcFits, bytes, &fits); err != nil {
		return ctx.Err() != nil || errors.Is(err, peer.ErrTimeout) // Earlier releases refuse the question.
	}
	return !fits
}

// ServeFits implements SvcFits.
func (c *Core) ServeFits(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var bytes uint64
	if err := json.Unmarshal(req, &bytes); err != nil {
		return nil, err
	}
	const beyondAnyMachine = 1 << 50 // The meter's sums must not overflow.
	n := int64(min(bytes, beyondAnyMachine))
	if len(c.Groups()) == 0 { // A witness applies nothing.
		return json.Marshal(true)
	}
	if headroom.Left() < 2*n { // Entries that the sender has applied may still take or free memory.
		ctx, cancel := context.WithTimeout(ctx, memoryCallTimeout/2)
		defer cancel()
		store.AwaitAllApplied(ctx, c.Stop)
	}
	return json.Marshal(headroom.FitsInReserve(n))
}
