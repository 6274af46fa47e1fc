package main

import (
	"context"
	"errors"
	"strings"

	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// plainTarget is three nodes that are one server in plain mode. All clients are at one of them: the one that leads, or
// one that forwards their commands to it.
type plainTarget struct {
	clustered
	forwarded bool
	pool      *keyPool
}

func (t *plainTarget) Shards() int      { return 1 }
func (t *plainTarget) MaxPipeline() int { return maxPipeline }

// Dial implements target.
func (t *plainTarget) Dial(ctx context.Context, _ int) (client, error) {
	at, err := t.node(ctx)
	if err != nil {
		return nil, err
	}
	return t.dialRESP(ctx, at, t.keys(), false)
}

func (t *plainTarget) keys() *keyPool {
	if t.pool == nil {
		t.pool = newKeyPool(func(string) bool { return true })
	}
	return t.pool
}

// node returns the address of the one that has the clients.
func (t *plainTarget) node(ctx context.Context) (string, error) {
	var found string
	err := poll.Until(ctx, settleTime, func() error {
		at, leader := "", false
		for i := range t.cluster.Len() {
			r, err := wire.Once(ctx, t.cluster.Addr(i), dialTimeout, "ROLE")
			if err != nil {
				return poll.Stop(err)
			}
			leads := strings.Contains(string(r.Raw), "master")
			leader = leader || leads
			if leads != t.forwarded {
				at = t.cluster.Addr(i)
			}
		}
		if leader && at != "" {
			found = at
			return nil
		}
		return errors.New("no node leads")
	})
	return found, err
}
