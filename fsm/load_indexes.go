package fsm

import (
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// loadIndexes gives a new server the indexes of its RDB file, and returns how many it has skipped.
//
// A server that has a catalog keeps it. The base of append-only files is skipped too, because the
// commands that follow it do not record changes to indexes.
func (k catalogKeeper) loadIndexes(indexes []catalog.Index, o *Options) (skipped int) {
	m := k.m
	indexes = slices.DeleteFunc(indexes, func(x catalog.Index) bool {
		return catalog.FindIndex(m.catalog.Indexes, x.DB, x.Name) >= 0
	})
	missing := len(indexes)
	if m.catalog.Version > 0 || o.Tail || !o.Level.Has(rules.Search) || !m.serves(CatalogSlot) || !k.decides() {
		return missing
	}
	indexes = slices.DeleteFunc(indexes, func(x catalog.Index) bool { return m.selectable(x.DB) != nil })
	next := catalog.Catalog{Version: k.nextVersion(), Indexes: indexes}
	if len(indexes) == 0 || len(next.Content()) > catalog.MaxIndexBytes {
		return missing
	}
	k.install(next) // Captures.loaded writes the master.
	return missing - len(indexes)
}

// NoteSkipped counts a record if it holds a module's auxiliary data or a search index. It is for
// callers that load only keys and functions.
func (n *Loaded) NoteSkipped(rec *rdb.Record) {
	n.Modules.Note(rec)
	if catalog.IsIndexRecord(rec) {
		n.SkippedIndexes++
	}
}

// WarnSkipped logs the parts of the file that were not loaded.
func (n *Loaded) WarnSkipped(warn func(message string, pairs ...any)) {
	if n.Modules != "" {
		warn(n.Modules.Warning(), "modules", n.Modules)
	}
	if n.SkippedIndexes > 0 {
		warn("skipped search indexes in the RDB file: create them again with FT.CREATE", "indexes", n.SkippedIndexes)
	}
}
