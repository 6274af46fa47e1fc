package captures

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/node/internal/core"
)

// This file lets package queries read and change the definitions of search indexes, for commands
// such as FT.CREATE. They are stored with those of change captures in the catalog, which this
// package distributes: its authoritative copy (the "master") is a hidden key in slot 0, and every
// shard has a copy.

// Master returns a linearizable read of the catalog, and the error reply if indexes cannot be changed in
// this region.
func (c *Captures) Master(ctx context.Context) (_ catalog.Catalog, refusal string, err error) {
	master := &status{}
	err = persist(ctx, commandTimeout, "TRYAGAIN cannot read the definitions of the indexes", func(ctx context.Context) error {
		s, err := c.askAt(ctx, fsm.CatalogSlot, request{})
		if err == nil {
			master = s
		}
		return err
	})
	return master.Catalog, master.IndexRefusal, err
}

// Spread offers the catalog to all shards once. exchangeLoop later reaches those that it misses.
func (c *Captures) Spread(ctx context.Context) { _, _ = c.spread(ctx) }

// EditIndexes changes the definitions of indexes with compare-and-swap. edit gets a copy of the list, and
// may be called several times. If repeated is set, an earlier result of it may have been stored.
//
// The change takes effect when the master has it, because every query checks its definition with all
// shards, including the master's.
func (c *Captures) EditIndexes(ctx context.Context, edit func(all []catalog.Index, repeated bool) ([]catalog.Index, error)) error {
	if _, _, err := c.Master(ctx); err != nil {
		return err
	}
	repeated, base := false, uint64(0) // base is the version that an unanswered attempt has expected.
	const uncertain = "UNCERTAIN the definition may or may not have changed, so check it with FT.INFO"
	err := persist(ctx, commandTimeout, uncertain, func(ctx context.Context) error {
		s, err := c.askAt(ctx, fsm.CatalogSlot, request{})
		if err != nil {
			return err
		}
		master := s.Catalog
		next, err := edit(slices.Clone(master.Indexes), repeated)
		switch {
		case repeated && err == nil && master.SameContent(catalog.Catalog{Captures: master.Captures, Indexes: next}):
			return nil
		case repeated && master.Version != base: // Another client may have undone this change.
			return RefusedError(uncertain)
		case err != nil:
			return RefusedError(err.Error())
		}
		msg := fsm.SetIndexes(master.Version, next)
		if len(next) > catalog.MaxIndexes || len(msg) > catalog.MaxIndexBytes {
			return RefusedError(fmt.Sprintf("ERR too many indexes: a server can have %d, with definitions of %d bytes in total",
				catalog.MaxIndexes, catalog.MaxIndexBytes))
		}
		switch refusal, err := c.sendOnce(ctx, s.Primary, msg.Describing(master.Indexes, next)); {
		case err != nil:
			repeated, base = true, master.Version
			return fmt.Errorf("the shard with the definitions is unavailable: %w", err)
		case strings.HasPrefix(refusal, "ERR "):
			return RefusedError(refusal)
		case refusal == fsm.ErrCatalogChanged:
			return errors.New("other clients keep changing the definitions")
		case refusal != "":
			return errMigrating
		}
		return nil
	})
	if err == nil {
		c.Spread(ctx)
	}
	return err
}

// sendOnce sends a message to the given primary of the master's shard. Unlike ask, it never
// resends, so a refusal proves that the message had no effect.
func (c *Captures) sendOnce(ctx context.Context, primary string, msg fsm.CaptureMessage) (refusal string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	shard, err := c.shardOf(fsm.CatalogSlot)
	if err != nil {
		return "", err
	}
	body, err := json.Marshal(request{Shard: shard, Message: msg})
	if err != nil {
		return "", err
	}
	if primary == c.n.ID() {
		body, err = c.serveStatus(ctx, primary, body)
	} else if node := c.n.Map().Nodes[primary]; node != nil {
		body, err = c.n.Mux.Call(ctx, primary, node.PeerAddr(), core.SvcCaptureStatus, body)
	} else {
		err = fmt.Errorf("node %q is not in the slot map", primary)
	}
	var s status
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	return s.Refusal, err
}
