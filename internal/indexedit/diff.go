package indexedit

import (
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
)

// This file expresses a change to the definitions of search indexes as FT.* commands. The log
// stores the resulting definitions, not the client's command, so these commands are added for
// "quorate log dump" to show (fsm/catalog_describe.go).

// Diff returns commands that turn one list of definitions into a later one.
func Diff(old, next []catalog.Index) (edits []Edit) {
	add := func(x catalog.Index, args ...string) { edits = append(edits, Edit{x.DB, args}) }
	for _, x := range old {
		now, found := find(next, x)
		if !found {
			add(x, "FT.DROPINDEX", x.Name)
			continue
		}
		for _, alias := range missing(x.Aliases, now.Aliases) {
			if catalog.FindIndex(next, x.DB, alias) < 0 {
				add(x, "FT.ALIASDEL", alias)
			}
		}
	}
	for _, x := range next {
		was, found := find(old, x)
		if !found {
			add(x, append([]string{"FT.CREATE", x.Name}, x.Args...)...)
		} else if len(x.Args) > len(was.Args) {
			add(x, append([]string{"FT.ALTER", x.Name, "SCHEMA", "ADD"}, x.Args[len(was.Args):]...)...)
		}
		for _, alias := range missing(x.Aliases, was.Aliases) {
			if catalog.FindIndex(old, x.DB, alias) < 0 {
				add(x, "FT.ALIASADD", alias, x.Name)
			} else {
				add(x, "FT.ALIASUPDATE", alias, x.Name)
			}
		}
		for i := len(was.Synonyms); i+1 < len(x.Synonyms); i += 2 {
			if i == len(was.Synonyms) || x.Synonyms[i] != x.Synonyms[i-2] {
				add(x, "FT.SYNUPDATE", x.Name, x.Synonyms[i])
			}
			last := &edits[len(edits)-1]
			last.Args = append(last.Args, x.Synonyms[i+1])
		}
	}
	return edits
}

// find returns another version of the same index.
func find(all []catalog.Index, x catalog.Index) (catalog.Index, bool) {
	if i := slices.IndexFunc(all, func(y catalog.Index) bool { return y.ID == x.ID }); i >= 0 {
		return all[i], true
	}
	return catalog.Index{}, false
}

// missing returns the names that others lacks.
func missing(names, others []string) []string {
	others = slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(others, name)
		return found
	})
}
