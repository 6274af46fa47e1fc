package fsm

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/indexedit"
	"github.com/quorate/quorate/rules"
)

// This file restores the definitions of search indexes (FT.CREATE) and change captures (CHANGES
// CREATE) when a server loads an RDB file. They form the catalog, of which every shard has a copy.
// The authoritative copy (the "master") is a hidden key in CatalogSlot. Valid definitions that
// cannot be installed are skipped with a warning, so that the keys still load.

// auxBackupCapture is the auxiliary field in which "quorate backup" stores one capture as JSON.
const auxBackupCapture = "quorate-backup-capture"

// collectDefinition adds the index or capture of an auxiliary field, and ignores other fields.
func collectDefinition(c *catalog.Catalog, rec *rdb.Record) (err error) {
	if string(rec.Name) != auxBackupCapture {
		c.Indexes, err = catalog.CollectIndex(c.Indexes, rec)
		return err
	}
	var stored struct {
		DB           int
		Name         []byte
		Prefixes     [][]byte
		Values, Keep int64
	}
	err = json.Unmarshal(rec.Text, &stored)
	def := catalog.Capture{Active: true, DB: stored.DB, Name: string(stored.Name), Values: stored.Values, Keep: stored.Keep}
	for _, prefix := range stored.Prefixes {
		def.Prefixes = append(def.Prefixes, string(prefix))
	}
	slices.Sort(def.Prefixes)
	switch err = cmp.Or(err, def.Check()); {
	case err != nil:
		return fmt.Errorf("the file has an invalid definition of a capture: %w", err)
	case c.ByName(def.DB, def.Name) != nil:
	case len(c.Captures) == catalog.MaxCaptures:
		return errors.New("the file defines more captures than a server can have")
	default:
		c.Captures = append(c.Captures, def)
	}
	return nil
}

// load installs the definitions of an RDB file, and returns how many it has skipped. Those whose
// names the catalog already has do not count as skipped.
//
// It skips all of them if the server already has a catalog, or if the authoritative copy belongs to
// another shard or region. Otherwise, it skips those that FT.CREATE or CHANGES CREATE would refuse,
// for example because the database number or the feature level is out of range.
func (k catalogKeeper) load(next catalog.Catalog, o *Options) (indexes, captures int) {
	m := k.m
	next.Indexes = slices.DeleteFunc(next.Indexes, func(x catalog.Index) bool {
		return catalog.FindIndex(m.catalog.Indexes, x.DB, x.Name) >= 0
	})
	next.Captures = slices.DeleteFunc(next.Captures, func(c catalog.Capture) bool {
		return m.catalog.ByName(c.DB, c.Name) != nil
	})
	indexes, captures = len(next.Indexes), len(next.Captures)
	if m.catalog.Version > 0 || !m.serves(CatalogSlot) || !k.decides() {
		return indexes, captures
	}
	next.Indexes = slices.DeleteFunc(next.Indexes, func(x catalog.Index) bool { return m.selectable(x.DB) != nil })
	if !o.Level.Has(rules.Search) || indexedit.CheckSize(next.Indexes) != nil {
		next.Indexes = nil
	}
	next.Captures = slices.DeleteFunc(next.Captures, func(c catalog.Capture) bool {
		return m.selectable(c.DB) != nil || m.ks.DB(c.DB).Find(c.Slot(), []byte(c.Name)) != nil
	})
	// With o.Tail, the file is the base of append-only files, and their commands are replayed next.
	// A capture restricts writes to the key of its stream, so it could make those commands fail.
	if !o.Level.Has(rules.Captures) || o.Tail || k.refusal() != "" {
		next.Captures = nil
	}
	next.Version = k.nextVersion()
	for i := range next.Captures {
		next.Version++
		next.Captures[i].ID = next.Version
	}
	if !next.Empty() {
		k.install(next) // Captures.loaded writes the hidden key when loading ends.
	}
	return indexes - len(next.Indexes), captures - len(next.Captures)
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
	if n.SkippedCaptures > 0 {
		warn("skipped captures in the RDB file: create them again with CHANGES CREATE", "captures", n.SkippedCaptures)
	}
	if n.SkippedIndexes > 0 {
		warn("skipped search indexes in the RDB file: create them again with FT.CREATE", "indexes", n.SkippedIndexes)
	}
}
