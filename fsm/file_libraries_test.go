package fsm

import (
	"bytes"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/rdb"
)

func TestFileOfShardsWithDifferentLibraries(t *testing.T) {
	code := func(name, function string) string {
		return "#!lua name=" + name + "\nredis.register_function('" + function + "', function() end)"
	}
	part := func(slots []uint16, codes ...string) SnapshotPart {
		s := New(Options{Databases: 1}).BeginFile(File{})
		t.Cleanup(s.Release)
		s.functions, s.slots = codes, &SlotSet{}
		for _, slot := range slots {
			s.slots.Add(slot, slot)
		}
		return SnapshotPart{Snapshot: s, Lock: alone{}}
	}
	current, other := code("a", "f"), code("b", "g")
	first, second := []uint16{CatalogSlot}, []uint16{CatalogSlot ^ 1}
	for name, parts := range map[string][]SnapshotPart{
		"the same":          {part(first, current, other), part(second, current, other)},
		"an emptied shard":  {part(nil, code("deleted", "h")), part(first, current, other)},
		"no slots at all":   {part(nil, current, other)},
		"another version":   {part(second, code("a", "h"), other), part(first, current)},
		"a renamed library": {part(second, code("old", "f"), other), part(first, current)},
	} {
		var file bytes.Buffer
		if err := WriteFile(&file, File{}, parts); err != nil {
			t.Fatal(err)
		}
		var got []string
		err := rdb.ReadForeign(&file, func(rec *rdb.Record, _ int64) error {
			if rec.Kind == rdb.FunctionLibrary {
				got = append(got, string(rec.Text))
			}
			return nil
		})
		if err != nil || !slices.Equal(got, []string{current, other}) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
