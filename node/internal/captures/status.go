package captures

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// This file implements the request with which any node reads or updates a shard's state of change
// capture (CHANGES). A capture records changes to keys in a Redis stream. Each shard has a copy of
// the catalog, which defines the captures and search indexes, and one outbox per capture, which
// queues the changes until the stream has them.

// request asks a shard's primary for its status, after it has applied the optional fields.
type request struct {
	Shard   uint32
	Catalog catalog.Catalog    // Applied only if it tells the shard something new.
	Message fsm.CaptureMessage // May be nil.
	Key     *streamKey         // Asks whether this key is a capture's stream; see status.Marked.
	Known   uint64             // The digest of a catalog that the reply may omit.
}

type streamKey struct {
	DB   int
	Name []byte
}

// status is a linearizable view of the captures in one shard.
type status struct {
	Refusal   string       // The error reply to request.Message.
	Slots     *fsm.SlotSet // Nil means all.
	Secondary bool         // The shard is in a secondary region.
	Catalog   catalog.Catalog
	Outboxes  map[uint64]outboxStatus // By the ID of the capture.
	Marked    catalog.Catalog         // The capture whose stream is request.Key, if there is one.

	Digest       uint64 // Of the catalog, which is omitted if this equals request.Known.
	IndexRefusal string // See fsm.Search.Refusal.
	Primary      string // The ID of the node that answered.
}

// outboxStatus describes one capture in one shard.
type outboxStatus struct {
	Epoch    capture.Epoch  // A period in which no change was lost.
	Last     capture.Cursor // The position of the outbox's newest item.
	Vector   capture.Vector // The latest items of any shard that may be undelivered.
	Bytes    int
	Stream   *fsm.StreamStatus // Nil unless the shard has the stream.
	Occupied bool              // Another key has the stream's name.
}

func (s *status) serves(slot uint16) bool { return s.Slots == nil || s.Slots.Has(slot) }

// RefusedError is an error reply that a retry would get again.
type RefusedError string

func (e RefusedError) Error() string { return string(e) }

// knownCatalog is the last catalog that a shard has reported. With synonyms, it can take a megabyte,
// which every request would otherwise receive and decode again.
type knownCatalog struct {
	catalog.Catalog
	digest uint64
}

// ask sends a request to a shard's primary. If the shard refuses the message with ERR, that is
// final (RefusedError). Any other refusal is reported as errMigrating.
func (c *Captures) ask(ctx context.Context, req request) (*status, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var s status
	known := cmp.Or(c.lastCatalog.Load(), &knownCatalog{})
	req.Known = known.digest
	switch err := c.leaders.CallLeader(ctx, req.Shard, core.SvcCaptureStatus, req, &s); {
	case err != nil:
		return nil, fmt.Errorf("shard %d is unavailable: %w", req.Shard, err)
	case strings.HasPrefix(s.Refusal, "ERR "):
		return nil, RefusedError(s.Refusal)
	case s.Refusal != "":
		return nil, errMigrating
	case s.Digest == known.digest:
		s.Catalog = known.Catalog
	default:
		c.lastCatalog.Store(&knownCatalog{s.Catalog, s.Digest})
	}
	return &s, nil
}

var errMigrating = errors.New("slots are migrating")

// askAt is like ask, for the shard that serves a slot.
func (c *Captures) askAt(ctx context.Context, slot uint16, req request) (s *status, err error) {
	if req.Shard, err = c.shardOf(slot); err != nil {
		return nil, err
	}
	if s, err = c.ask(ctx, req); err == nil && !s.serves(slot) {
		return nil, errMigrating
	}
	return s, err
}

// propose commits an operation, and returns its error reply or "".
func propose(g *store.Group, op fsm.Op) (refusal string, err error) {
	w := resp.Writer{Proto: 2}
	if err = g.Propose(&fsm.Unit{Ops: []fsm.Op{op}, Reply: &w}); err == nil && w.Errors > 0 {
		refusal = string(bytes.TrimSpace(w.Buf[1:]))
	}
	return refusal, err
}

// serveStatus implements core.SvcCaptureStatus.
func (c *Captures) serveStatus(_ context.Context, _ string, body []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	g, err := c.leaders.LedGroup(req.Shard)
	if err != nil {
		return nil, err
	}
	// Log the sender's catalog if it is newer than the shard's, or differs at the same version.
	if _, own := roleOf(g); req.Message == nil && req.Catalog.Contradicts(own) {
		req.Message = fsm.HearCatalog(req.Catalog)
	}
	s := status{Primary: c.n.ID()}
	if req.Message != nil {
		s.Refusal, err = propose(g, req.Message.Op())
	} else {
		err = g.Confirm()
	}
	if err != nil {
		return nil, err
	}
	if g.View(func(m *fsm.Machine) { s.read(m, req.Key) }); g.Serving() == 0 {
		return nil, store.ErrNotLeader // The state may have been dropped for a snapshot.
	}
	if s.Digest = xxh3.Hash(s.Catalog.Append(nil)); s.Digest == req.Known {
		s.Catalog = catalog.Catalog{}
	}
	return json.Marshal(&s)
}

func (s *status) read(m *fsm.Machine, key *streamKey) {
	s.Slots, _ = m.Owned()
	s.IndexRefusal = m.Search().Refusal()
	s.Secondary, s.Catalog, s.Outboxes = !m.Captures().Records(), m.Catalog(), map[uint64]outboxStatus{}
	for _, def := range s.Catalog.Captures {
		o := m.Captures().Outbox(def.ID)
		stream, occupied := m.Captures().Stream(def.ID)
		s.Outboxes[def.ID] = outboxStatus{o.Epoch, o.Last(), o.Vector(), o.Bytes(), stream, occupied}
	}
	if key == nil {
		return
	}
	if def := m.Captures().StreamAt(key.DB, key.Name); def != nil {
		s.Marked.Captures = []catalog.Capture{*def}
	}
}
