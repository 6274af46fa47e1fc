package fsm

import (
	"slices"

	"github.com/quorate/quorate/fsm/script"
)

// An exported RDB file or a backup combines several shards, each with its own copy of the Lua
// function libraries (FUNCTION LOAD). This file merges those copies into one set.
//
// The shards of one file can have different function libraries: their snapshots are not
// simultaneous, a shard without slots receives no changes, and in cluster mode each primary is
// updated separately. A file that named a library or a function twice could not be loaded at all.

// MergeLibraries returns the code of libraries that can exist together, without repetitions. It
// omits each library that has the name of an earlier one or of its functions, and returns the names
// of those. It keeps invalid code, which CheckFunctions reports.
func MergeLibraries(codes []string) (kept, omitted []string) {
	if len(codes) < 2 {
		return codes, nil
	}
	m, seen := New(Options{Databases: 1}), map[string]bool{}
	for _, code := range codes {
		if seen[code] {
			continue
		}
		seen[code] = true
		_, err := m.libraries.load(m, code, fileLoad(0, false))
		if err == nil || CheckFunctions([]string{code}) != nil {
			kept = append(kept, code)
			continue
		}
		lib, _ := script.NewLibrary(code) // It loads on its own.
		omitted = append(omitted, lib.Name)
	}
	return kept, omitted
}

// fileLibraries returns the libraries for a file. The shard that serves slot 0 (CatalogSlot) takes
// precedence, and shards without slots count only if there are no others. parts are the snapshots
// of local shards, and fetched the files of shards on other nodes.
func fileLibraries(parts []SnapshotPart, fetched []*FetchedPart) []string {
	var serving, emptied [][]string
	add := func(slots *SlotSet, codes []string) {
		switch {
		case slots == nil || slots.Has(CatalogSlot):
			serving = slices.Insert(serving, 0, codes)
		case *slots != SlotSet{}:
			serving = append(serving, codes)
		default:
			emptied = append(emptied, codes)
		}
	}
	for _, p := range parts {
		add(p.slots, p.functions)
	}
	for _, p := range fetched {
		add(&p.Slots, p.functions)
	}
	if len(serving) == 0 {
		serving = emptied
	}
	if serving = slices.CompactFunc(serving, slices.Equal); len(serving) == 1 {
		return serving[0] // The usual case needs no compilation.
	}
	kept, _ := MergeLibraries(slices.Concat(serving...))
	return kept
}
