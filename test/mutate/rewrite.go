package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"

	"github.com/quorate/quorate/test/overlay"
)

// This file puts mutations behind the switch. It edits the text instead of printing a changed
// syntax tree, so that every line keeps its number in stack traces.

//go:embed mutationswitch/switch.go
var switchSource []byte

// switchDir is where the overlay adds package mutationswitch to the module.
const switchDir = "internal/mutationswitch"

// An edit replaces the bytes from start to end with text. Edits with the same start are applied in
// the order of their ranks.
type edit struct {
	start, end, rank int
	text             string
}

// rewrite returns the files of an overlay for a module. The number of each mutation in the switch
// is its index.
func rewrite(module string, mutations []*mutation) (map[string][]byte, error) {
	edits := map[*sourceFile][]edit{}
	for n, m := range mutations {
		edits[m.file] = append(edits[m.file], m.edits(n)...)
	}
	files := map[string][]byte{switchDir + "/switch.go": switchSource}
	for file, list := range edits {
		slices.SortFunc(list, func(a, b edit) int { return cmp.Or(a.start-b.start, a.rank-b.rank) })
		var text []byte
		copied := 0
		for _, e := range list {
			text = append(append(text, file.text[copied:e.start]...), e.text...)
			copied = e.end
		}
		text, err := overlay.Import(append(text, file.text[copied:]...), module+"/"+switchDir)
		if err != nil {
			return nil, err
		}
		files[file.name] = text
	}
	return files, nil
}

// edits returns the edits that make m depend on number n of the switch. Their ranks nest the
// mutations that begin or end at the same offset.
func (m *mutation) edits(n int) []edit {
	before, after := fmt.Sprintf(" mutationswitch.%s(%d, ", m.call, n), ")"
	if m.call == deletion {
		before, after = fmt.Sprintf("if !mutationswitch.%s(%d) { ", m.call, n), " }"
	}
	edits := []edit{{m.start, m.start, 1 + m.order, before}, {m.end, m.end, -1 - m.order, after}}
	if m.operator != [2]int{} {
		edits = append(edits, edit{m.operator[0], m.operator[1], 0, ","})
	}
	return edits
}
