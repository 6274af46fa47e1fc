package captures

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// A capture records changes to keys in a stream that clients read (change data capture). Its
// definition is in the catalog, of which every shard has a copy. The authoritative copy (the
// "master") is in slot 0. Each shard keeps its changes in an outbox until they reach the stream, so
// the commands survey all shards, and retry during elections and slot migrations.
//
// This file implements the subcommands of CHANGES. The text of each error is the reply to the client.

// commandTimeout is how long most phases of a command are retried.
const commandTimeout = 5 * time.Second

// persist repeats try until it succeeds or is refused, or the time is up. It then returns a reply that
// starts with failure.
func persist(ctx context.Context, limit time.Duration, failure string, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var cause error
	for b := backoff(); ; {
		err := try(ctx)
		if _, refused := errors.AsType[RefusedError](err); err == nil || refused {
			return err
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		if !b.Sleep(ctx) {
			return fmt.Errorf("%s: %w", failure, cause)
		}
	}
}

// checkMemory refuses a new capture if the streams could crowd out the data, as they are never
// evicted. Keep is the size above which a capture's stream is trimmed.
func checkMemory(current catalog.Catalog, def *catalog.Capture, maxMemory int64) error {
	left := maxMemory / 2
	for _, other := range current.Captures {
		left = max(left-other.Keep, 0)
	}
	if maxMemory == 0 || def.Keep <= left || current.ByName(def.DB, def.Name) != nil {
		return nil
	}
	advice := fmt.Sprintf("use at most KEEP %d", left)
	if left < catalog.MinKeep {
		advice = "drop another capture or raise maxmemory"
	}
	return RefusedError(fmt.Sprintf("ERR KEEP is %d bytes, so all captures would exceed half of maxmemory: %s", def.Keep, advice))
}

// Create defines a capture, and returns once all shards record for it and its stream has started.
// maxMemory is the server's limit, or zero.
func (c *Captures) Create(ctx context.Context, def *catalog.Capture, maxMemory int64) error {
	err := persist(ctx, commandTimeout, "TRYAGAIN the capture was not created", func(ctx context.Context) error {
		_, unassigned := c.shardOf(def.Slot())
		s, err := c.surveyAll(ctx, catalog.Catalog{})
		return cmp.Or(unassigned, err, checkMemory(s.newest().Catalog, def, maxMemory))
	})
	if err != nil {
		return err
	}
	const uncertain = "UNCERTAIN the capture may not be active yet, so repeat the command"
	return persist(ctx, commandTimeout, uncertain, func(ctx context.Context) error {
		if _, err := c.askAt(ctx, fsm.CatalogSlot, request{Message: fsm.AddCapture(def)}); err != nil {
			return err
		}
		current, err := c.spread(ctx) // Copies the master to all shards, and activates the capture.
		if err != nil {
			return err
		}
		if found := current.ByName(def.DB, def.Name); found == nil || !found.SameOptions(def) {
			return RefusedError(fmt.Sprintf("ERR cannot create capture %.80q: its key already exists, "+
				"or it was dropped meanwhile. Delete the key or choose another name", def.Name))
		}
		return nil
	})
}

// Drop removes a capture, and reports whether it existed.
func (c *Captures) Drop(ctx context.Context, db int, name string) (bool, error) {
	var def *catalog.Capture
	err := persist(ctx, commandTimeout, "TRYAGAIN the capture was not dropped", func(ctx context.Context) error {
		master, err := c.askAt(ctx, fsm.CatalogSlot, request{})
		if err == nil {
			def, err = master.find(db, name)
		}
		return err
	})
	if err != nil || def == nil {
		return false, err
	}
	const uncertain = "UNCERTAIN the capture may still exist, so repeat the command"
	err = persist(ctx, commandTimeout, uncertain, func(ctx context.Context) error {
		_, err := c.askAt(ctx, fsm.CatalogSlot, request{Message: fsm.DropCapture(def.ID)})
		return err
	})
	if err != nil {
		return false, err
	}
	// If this fails, exchangeLoop reaches the remaining shards later.
	_ = persist(ctx, requestTimeout, "", func(ctx context.Context) error {
		_, err := c.spread(ctx)
		return err
	})
	return true, nil
}

// ErrSecondary is returned for a command that must run in the primary region.
var ErrSecondary error = RefusedError(fsm.ErrCaptureSecondary)

// find returns a capture or nil, for a command that must run in the primary region.
func (s *status) find(db int, name string) (*catalog.Capture, error) {
	if s.Secondary {
		return nil, ErrSecondary
	}
	return s.Catalog.ByName(db, name), nil
}

// Head implements CHANGES HEAD. It returns a stream ID at or after the entry of every change that
// was acknowledged before the call, and waits until those entries exist.
func (c *Captures) Head(ctx context.Context, db int, name string) (id keyspace.StreamID, err error) {
	err = persist(ctx, commandTimeout, "TRYAGAIN the stream may lack recent changes", func(ctx context.Context) error {
		s, err := c.surveyAll(ctx, catalog.Catalog{})
		if err != nil {
			return err
		}
		def, err := s.newest().find(db, name)
		if def == nil {
			return cmp.Or[error](err, RefusedError(fmt.Sprintf("ERR no such capture %.80q in this database: see CHANGES LIST", name)))
		}
		id, err = c.awaitRecorded(ctx, s, def)
		return err
	})
	return id, err
}

// awaitRecorded waits until a stream has all that the surveyed shards had recorded.
func (c *Captures) awaitRecorded(ctx context.Context, s survey, def *catalog.Capture) (id keyspace.StreamID, err error) {
	goal, err := c.recorded(ctx, s, def.ID)
	if err != nil {
		return id, err
	}
	for b := backoff(); ; {
		stream, err := c.streamOf(ctx, def, goal.Epoch)
		switch {
		case err != nil:
			return id, err
		case stream.Position.Cursors.Covers(goal.Cursors):
			return stream.LastID, nil
		case !b.Sleep(ctx):
			return id, errNotDelivered
		}
	}
}

// Info describes a capture for CHANGES LIST.
type Info struct {
	catalog.Capture
	fsm.StreamStatus
	State   string
	Backlog int
}

// List describes all captures, as far as their shards answer.
func (c *Captures) List(ctx context.Context) (list []Info, err error) {
	if m, err := c.slotMap(); err == nil && !c.supported(m) {
		return nil, nil
	}
	var s survey
	incomplete := persist(ctx, requestTimeout, "TRYAGAIN cannot list the captures", func(ctx context.Context) error {
		next, err := c.surveyAll(ctx, catalog.Catalog{})
		if err == nil || len(next) >= len(s) {
			s = next
		}
		return err
	})
	for _, def := range s.newest().Catalog.Captures {
		list = append(list, s.describe(def, incomplete == nil))
	}
	if len(s) == 0 {
		return nil, incomplete
	}
	return list, nil
}

func (s survey) describe(def catalog.Capture, complete bool) Info {
	info, largest := Info{Capture: def}, 0
	for _, shard := range s {
		o, known := shard.Outboxes[def.ID]
		info.Backlog, largest = info.Backlog+o.Bytes, max(largest, o.Bytes)
		if def.Active && !known && (shard.Slots == nil || *shard.Slots != fsm.SlotSet{}) {
			complete = false // The shard serves slots, but does not record their changes yet.
		}
	}
	stream, _ := s.stream(def.ID)
	if stream != nil {
		info.StreamStatus = *stream
	}
	switch {
	case largest > fsm.MaxBacklog:
		info.State = "blocked"
	case !complete:
		info.State = "unavailable"
	case !def.Active:
		info.State = "creating"
	case stream == nil:
		info.State = "no-stream"
	default:
		info.State = "active"
	}
	return info
}

// StreamAt implements fsm.Options.CaptureAt. It asks the shard of key for the capture whose stream
// is stored there, or nil if there is none, and whether that shard is in a secondary region.
func (c *Captures) StreamAt(db int, key []byte) (def *catalog.Capture, secondary bool, err error) {
	s, err := c.askAt(context.Background(), hashslot.Of(key), request{Key: &streamKey{db, key}})
	if err != nil {
		return nil, false, store.ErrNotLeader // The caller retries its read.
	}
	return s.Marked.ByName(db, string(key)), s.Secondary, nil
}
