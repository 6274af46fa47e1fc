package remote

import (
	"slices"
	"testing"
)

// TestTranslate: a machine is one in our tables, and what people have named keeps its name.
func TestTranslate(t *testing.T) {
	shards := &Table{Title: "SHARDS", Columns: []string{"NAME", "NODE", "ROLE"}, Rows: [][]string{{"master", "*node:3", "master"}, {"node:1", "node:1", "slave"}}}
	databases := &Table{Title: "DATABASES", Columns: []string{"NAME", "SHARDS"}, Rows: [][]string{{"slave", "2"}}}
	for _, c := range []struct {
		table *Table
		want  []string
	}{
		{shards, []string{"COPIES", "NAME", "MACHINE", "ROLE", "master", "*machine:3", "primary", "node:1", "machine:1", "replica"}},
		{databases, []string{"DATABASES", "NAME", "SHARDS", "slave", "2"}},
	} {
		c.table.translate()
		if got := slices.Concat(append([][]string{{c.table.Title}, c.table.Columns}, c.table.Rows...)...); !slices.Equal(got, c.want) {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
	if got := InOurWords("port 80 is taken on node 1; a node elsewhere isn't meant, nor node_not_found"); got != "port 80 is taken on machine 1; a node elsewhere isn't meant, nor node_not_found" {
		t.Error(got)
	}
}
