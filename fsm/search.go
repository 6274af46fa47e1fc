package fsm

import (
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// This file connects the state machine with the indexes of FT.CREATE. Their definitions are in the
// catalog, a versioned record of which every shard has a copy (catalog.go). The authoritative one,
// the master, is a hidden key in slot 0. A change names the version on which it is based, so that
// concurrent changes cannot overwrite each other. Change capture shares the catalog, which is why
// the change is sent as a CaptureMessage.

// Search connects a machine with its search indexes. The catalog has their definitions. Their contents
// exist only if the machine's owner calls Update, so tools that replay a log do not pay for them.
type Search struct {
	*search.Indexes
	m *Machine
}

// Search returns that API.
func (m *Machine) Search() Search { return Search{&m.indexes, m} }

// Update must follow each Apply, before the lock is released. It reports whether any index was active.
func (s Search) Update() bool { return s.Indexes.Update(s.m.ks, s.m.catalog.Indexes, s.m.now) }

// Open returns a reader that sees only the slots that the shard now serves. It filters by slot only
// if the shard may have keys of other slots (strangers).
func (s Search) Open(x *search.Index, pause func() error) *search.Reader {
	if s.m.owned == nil || !s.m.Transfer.strangers.Load() {
		return x.Open(nil, pause)
	}
	owned := *s.m.owned
	return x.Open(owned.Has, pause)
}

// Refusal returns the error reply if indexes cannot be changed in this region, or "". Only one
// region may change them, even if several regions write.
func (s Search) Refusal() string {
	switch {
	case s.m.region.state.IsCopy():
		return "ERR this is not the primary region: change indexes in the primary region"
	case !(catalogKeeper{s.m}).decides():
		return "ERR another region manages indexes: change them in the region that REGIONS shows as home"
	}
	return ""
}

// SetIndexes replaces all definitions of indexes in the master, if that still has the given version.
func SetIndexes(version uint64, indexes []catalog.Index) CaptureMessage {
	return catalog.Catalog{Version: version, Indexes: indexes}.Append([]byte{indexesMessage})
}

// setIndexes applies that message, and returns its error reply or "".
func (k catalogKeeper) setIndexes(r *wire.Reader) string {
	next := catalog.Read(r)
	if r.Bad || !k.m.serves(CatalogSlot) {
		return Strayed
	}
	if refusal := k.m.Search().Refusal(); refusal != "" {
		return refusal
	}
	// The version is not checked for a change that is replicated from another server or region.
	// That stream is the only writer, so there is no conflict to detect, and a flush earlier in the
	// same log entry may have changed the version.
	streamed := k.m.streaming && k.m.runs.Has(rules.RedisModules)
	if k.review(); next.Version != k.m.catalog.Version && !streamed {
		return ErrCatalogChanged
	}
	k.commitAll(k.m.catalog.Captures, next.Indexes)
	return ""
}

// ErrCatalogChanged is the reply to SetIndexes with an outdated version.
const ErrCatalogChanged = "TRYAGAIN another change to the definitions came first"

// dropIndexes removes the indexes of the databases that are being flushed, if this shard has the master.
func (k catalogKeeper) dropIndexes(flushed func(catalog.Index) bool) {
	if c := k.m.catalog; slices.ContainsFunc(c.Indexes, flushed) && k.m.serves(CatalogSlot) && k.decides() {
		k.commitAll(c.Captures, slices.DeleteFunc(slices.Clone(c.Indexes), flushed))
	}
}
