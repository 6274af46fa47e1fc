package fsm

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// Change captures (CHANGES CREATE) and search indexes (FT.CREATE) cover keys in every shard. This
// file makes the shards agree on their definitions.
//
// The catalog holds the definitions that all shards need. It could be stored in the control group,
// but a single node has none, and regions do not share it. Instead:
//
//   - The authoritative copy (the "master") is a hidden key in slot 0, so it follows that slot
//     through migration and regions.
//   - Every shard has a versioned copy, and accepts only newer versions. Primaries exchange their
//     copies (node/internal/captures), and the last batch of a migration carries the sender's.
//   - The shard that serves slot 0 keeps its copy equal to the master. If another copy is ahead,
//     writes were lost, and it raises its own version above that one.
//
// A capture is added as inactive, and activated once all shards have it. A shard that first hears
// of a capture that is already active therefore knows that it may have missed changes.

// CatalogSlot is the slot of the catalog's master.
const CatalogSlot = 0

// catalogOwner owns the master in keyspace.Aside, and the hidden keys that identify the streams of
// captures (capture_stream.go).
const catalogOwner = 0x636174616c6f67 // "catalog"

var catalogKey = keyspace.AsideKey(hashslot.Tag(CatalogSlot), catalogOwner, nil)

// catalogState is a shard's copy of the catalog.
type catalogState struct {
	catalog.Catalog
	content []byte // Caches Catalog.Content.
}

// Catalog returns the shard's copy of the catalog.
func (m *Machine) Catalog() catalog.Catalog { return m.catalog.Catalog }

// catalogKeeper changes a machine's catalog.
type catalogKeeper struct{ m *Machine }

func (k catalogKeeper) nextVersion() uint64 { return max(k.m.catalog.Version+1, uint64(k.m.now)) }

func (k catalogKeeper) install(next catalog.Catalog) {
	k.m.catalog = catalogState{next, next.Content()}
	k.m.Captures().redefine()
}

// decides reports whether this region changes the master, as opposed to receiving it. In an
// active-active database, only one region does (Homes.Steward).
func (k catalogKeeper) decides() bool {
	state := k.m.region.state
	return !state.IsCopy() && (!state.Merges() || state.Homes.Steward)
}

// commit is like commitAll, and keeps the indexes.
func (k catalogKeeper) commit(captures []catalog.Capture) { k.commitAll(captures, k.m.catalog.Indexes) }

// commitAll changes the master and this copy.
func (k catalogKeeper) commitAll(captures []catalog.Capture, indexes []catalog.Index) {
	k.install(catalog.Catalog{Version: k.nextVersion(), Captures: captures, Indexes: indexes})
	hiddenKeys(k).set(catalogKey, k.m.catalog.content)
}

// hear handles another shard's copy, and adopts it if it is newer. The master's shard instead keeps
// its own definitions and raises its version above the other's, unless it has never had any.
func (k catalogKeeper) hear(other catalog.Catalog) {
	switch own := k.m.Catalog(); {
	case !other.Contradicts(own):
	case k.m.serves(CatalogSlot) && own.Version > 0:
		own.Version = other.Version + 1
		k.install(own)
	case other.Version > own.Version:
		k.install(other)
	}
}

// review makes the master and this copy agree, if the shard has the master. The hidden key can
// change without the copy, through migration or replication between regions. review therefore runs
// before a command changes the definitions, and at the end of each entry while any are in use.
func (k catalogKeeper) review() {
	m := k.m
	if !m.serves(CatalogSlot) {
		return
	}
	switch master := hiddenKeys(k).get(catalogKey); {
	case bytes.Equal(master, m.catalog.content):
	case master == nil && k.decides():
		k.commit(m.catalog.Captures) // The slot was reassigned, or a file replaced all keys.
	default: // The primary region has changed it.
		if next, err := catalog.ParseContent(master); err == nil {
			next.Version = k.nextVersion()
			k.install(next)
		}
	}
	if m.region.state.Merges() && len(m.catalog.Captures) > 0 {
		k.commit(nil) // A capture was created just as the database became active-active.
	}
}

// These are the replies to CHANGES in a database that cannot have captures, or not change them here.
const (
	ErrCaptureSecondary = "ERR this is not the primary region: send this CHANGES command to the primary region"
	errCaptureMerges    = "ERR a database cannot have captures if several regions write to it, or have done so"
)

// refusal returns the error reply if this shard cannot change the master, or "".
func (k catalogKeeper) refusal() string {
	switch m := k.m; {
	case !m.serves(CatalogSlot):
		return Strayed
	case m.region.state.Merges():
		return errCaptureMerges
	case m.following != nil:
		return "ERR a server that replicates another server cannot have captures: run REPLICAOF NO ONE first"
	case m.region.state.IsCopy():
		return ErrCaptureSecondary
	}
	return ""
}

// add defines a capture, or returns the error reply.
func (k catalogKeeper) add(def catalog.Capture) string {
	c := k.m.Catalog()
	switch old := c.ByName(def.DB, def.Name); {
	case old != nil && !old.SameOptions(&def):
		return fmt.Sprintf("ERR capture %.80q already exists with another definition: drop it first", def.Name)
	case old != nil:
	case len(c.Captures) == catalog.MaxCaptures:
		return fmt.Sprintf("ERR too many captures: a server can have %d, so drop one first", catalog.MaxCaptures)
	default:
		for def.ID, def.Active = k.nextVersion(), false; c.ByID(def.ID) != nil; {
			def.ID++ // Another region has used this version.
		}
		k.commit(append(slices.Clone(c.Captures), def))
	}
	return ""
}

func (k catalogKeeper) activate(id uint64) {
	next := catalog.Catalog{Captures: slices.Clone(k.m.catalog.Captures)}
	if def := next.ByID(id); def != nil && !def.Active {
		def.Active = true
		k.commit(next.Captures)
	}
}

// drop removes a capture. Unless active is set, it leaves one that has been activated. That form
// cancels the creation of a capture whose stream name turns out to be taken.
func (k catalogKeeper) drop(id uint64, active bool) {
	if def := k.m.catalog.ByID(id); def != nil && (active || !def.Active) {
		k.commit(slices.DeleteFunc(slices.Clone(k.m.catalog.Captures), func(c catalog.Capture) bool { return c.ID == id }))
	}
}
