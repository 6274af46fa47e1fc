package captures

import (
	"context"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// The catalog holds the definitions of search indexes and of captures, which record changes to keys
// in a stream (CHANGES). Its authoritative copy (the "master") is a hidden key in slot 0, and every
// shard needs a copy to index and record its own writes.
//
// This file keeps the shards' copies of the catalog equal to its master; see fsm/catalog.go. It
// also activates a new capture once all shards have it.

// catalogRole holds everything whose change calls for another exchange.
type catalogRole struct {
	version           uint64
	master, secondary bool   // The shard has the master; it is in a secondary region.
	mapEpoch          uint64 // It rises with each new shard or primary.
}

func roleOf(g *store.Group) (r catalogRole, c catalog.Catalog) {
	g.View(func(m *fsm.Machine) {
		owned, _ := m.Owned()
		c = m.Catalog()
		r = catalogRole{version: c.Version, master: owned == nil || owned.Has(fsm.CatalogSlot), secondary: !m.Captures().Records()}
	})
	return r, c
}

func backoff() retry.Backoff {
	return retry.Backoff{Min: time.Millisecond, Max: checkInterval / 4, Factor: 2}
}

// exchangeLoop offers the master to all shards if g has it, and otherwise compares g's copy with it.
func (c *Captures) exchangeLoop(ctx context.Context, g *store.Group, wake <-chan struct{}) {
	var done catalogRole
	for b := backoff(); ctx.Err() == nil; {
		role, own := roleOf(g)
		var wait time.Duration
		if !own.Empty() {
			role.mapEpoch, wait = c.n.Map().Epoch, checkInterval
		}
		var err error
		switch {
		case role == done || role.version == 0:
		case role.master:
			_, err = c.spread(ctx)
		case !own.Empty():
			err = c.compare(ctx, g.ID(), own)
		}
		if err != nil {
			wait = b.Next()
		} else {
			done = role
			b.Reset()
		}
		pause(ctx, wake, wait)
	}
}

// compare shows one shard's copy to the master's shard, which raises its version if the copy is
// ahead. If the master is then newer or different, compare gives it to the shard.
func (c *Captures) compare(ctx context.Context, shard uint32, own catalog.Catalog) error {
	master, err := c.askAt(ctx, fsm.CatalogSlot, request{Catalog: own})
	if err == nil && master.Catalog.Contradicts(own) {
		_, err = c.ask(ctx, request{Shard: shard, Catalog: master.Catalog})
	}
	return err
}

// spread gives the master to all shards, and completes the creation of captures. If it succeeds, all
// shards have had the catalog that it returns.
func (c *Captures) spread(ctx context.Context) (catalog.Catalog, error) {
	for next := (request{}); ctx.Err() == nil; {
		master, err := c.askAt(ctx, fsm.CatalogSlot, next)
		if err != nil {
			return catalog.Catalog{}, err
		}
		s, err := c.surveyAll(ctx, master.Catalog)
		if err != nil {
			return catalog.Catalog{}, err
		}
		if next, err = nextStep(master, s); err != nil || next.Message == nil && next.Catalog.Version == 0 {
			return master.Catalog, err
		}
	}
	return catalog.Catalog{}, ctx.Err()
}

// nextStep returns the next request for the master's shard, given the status of all shards, or the
// zero request if nothing is left to do.
//
// If a shard's copy is ahead of the master or conflicts with it, the master's shard has lost
// writes. It is shown that copy, and raises its own version above it. Otherwise, a new capture is
// activated if its stream exists, and cancelled if another key has the stream's name.
func nextStep(master *status, s survey) (request, error) {
	for _, shard := range s {
		if shard.Catalog.Contradicts(master.Catalog) {
			return request{Catalog: shard.Catalog}, nil
		}
	}
	for _, def := range master.Catalog.Captures {
		switch stream, occupied := s.stream(def.ID); {
		case def.Active || master.Secondary:
		case stream != nil:
			return request{Message: fsm.ActivateCapture(def.ID)}, nil
		case occupied:
			return request{Message: fsm.CancelCapture(def.ID)}, nil
		default:
			return request{}, errUnsettled
		}
	}
	return request{}, nil
}
