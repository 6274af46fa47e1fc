package survey

import (
	"testing"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// TestUnserved: clients aren't served without a majority of the machines. Where only managers are away databases go on.
func TestUnserved(t *testing.T) {
	for _, one := range []struct {
		what          string
		up, serving   []int
		members, lead int
		want          string
	}{
		{"its machine is gone", []int{2}, nil, 1, 0, "the database is unavailable until it can reach node 1"},
		{"its manager is gone", []int{2}, []int{1}, 1, 0, ""},
		{"one of three is gone", []int{2, 3}, nil, 3, 2, ""},
		{"one of three is gone, and nobody was asked yet", []int{2, 3}, nil, 3, 0, ""},
		{"two of three are gone", []int{3}, nil, 3, 0, "the database is unavailable until it can reach node 1 and node 2"},
		{"two managers of three are gone", []int{3}, []int{1, 2}, 3, 0, ""},
		{"of two the copy is gone", []int{1}, nil, 2, 1, ""},
		{"of two the primary is gone", []int{2}, nil, 2, 0, "the database is unavailable until it can reach node 1"},
	} {
		now, d := &Survey{Machines: map[int]*host.Report{}, Serving: map[int]bool{}}, &state.Database{ID: 1}
		for _, id := range one.up {
			now.Machines[id] = &host.Report{}
		}
		for _, id := range one.serving {
			now.Serving[id] = true
		}
		for id := 1; id <= one.members; id++ {
			d.Members = append(d.Members, &state.Member{Machine: id})
			now.Shards = append(now.Shards, Shard{Database: 1, Machine: id, Slots: "0-16383", Leads: id == one.lead, Up: id == one.lead})
		}
		if got := now.unserved(d); got != one.want {
			t.Errorf("%s: %q, want %q", one.what, got, one.want)
		}
	}
}

// TestUnservedWithoutShards checks a survivor that has restarted and so reports no shards.
func TestUnservedWithoutShards(t *testing.T) {
	now := &Survey{Machines: map[int]*host.Report{3: {}}}
	d := &state.Database{ID: 1, Members: []*state.Member{{Machine: 1}, {Machine: 2}, {Machine: 3}}}
	if now.unserved(d) == "" {
		t.Error("the database counts as available without a majority")
	}
	if now.Machines[2] = (&host.Report{}); now.unserved(d) != "" {
		t.Error("the database counts as unavailable with a majority")
	}
}
