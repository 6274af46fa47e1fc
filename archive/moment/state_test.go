package moment

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// TestLeftOut: a step that panicked, and what a proposer with another state has said of it, are left out as they were by the replicas.
func TestLeftOut(t *testing.T) {
	replica := fsm.New(fsm.Options{Databases: 1, Skip: []fsm.Poison{{Index: 2, Step: 2}, {Origin: 7}}})
	set := func(key string) fsm.Op {
		return fsm.Op{Cmd: fsm.CommandOf("SET"), Args: [][]byte{[]byte("SET"), []byte(key), []byte("1")}, Slot: -1}
	}
	var records []archive.Record
	for i, ops := range [][]fsm.Op{{set("a")}, {set("b"), fsm.Panic(), set("c")}, {set("d")}, {set("e")}, {set("f")}} {
		h := fsm.Header{Rules: rules.Newest, Time: int64(i + 1), Seed: 1, Origin: 1, Applied: replica.Index(), Chain: replica.Chain()}
		if i == 3 {
			h.Origin, h.Chain = 7, 4711
		}
		data, _ := fsm.AppendUnit(fsm.AppendHeader(nil, h), &fsm.Unit{Ops: ops, Reply: &resp.Writer{}}, 0, h.Time, h.Applied)
		if err := replica.Apply(uint64(i+1), data, nil); err != nil {
			t.Fatal(err)
		}
		records = append(records, archive.Record{Index: uint64(i + 1), Term: 1, Data: data})
	}
	records = append(records, archive.Record{At: 100, Index: 5})
	about, err := json.Marshal(archive.About{Format: archive.Format, Databases: 1})
	if err != nil {
		t.Fatal(err)
	}
	name := archive.File{Kind: archive.Log, Group: 1, Index: 1, Node: "a", Term: 1}.Name()
	a := open(t, memory{archive.AboutName: about, name: (&world{t: t}).file(records)})
	m, err := a.Find(context.Background(), Wish{})
	if err != nil {
		t.Fatal(err)
	}
	seen := false
	err = a.Replay(context.Background(), m, func(s *State) error {
		seen = true
		if n := s.Machine.Keyspace().Len(); n != 6 {
			t.Errorf("%d keys, want 6", n)
		}
		return nil
	})
	if err != nil || !seen {
		t.Error(err, seen)
	}
}

// TestForeignBase: a base that doesn't fit the entries behind it isn't used, as after a server has lost its last writes and gone on with others.
func TestForeignBase(t *testing.T) {
	w := newWorld(t, 3)
	w.simulate([]process{w.client, w.clock})
	m := w.archive()
	g := w.groups[0]
	middle := uint64(len(g.records) / 4)
	for name := range m {
		if strings.HasPrefix(name, "base-") {
			delete(m, name)
		}
	}
	other := fsm.New(fsm.Options{Databases: 1})
	var set fsm.SlotSet
	set.Add(0, 4095)
	for other.Index() < middle {
		data, _ := fsm.AppendUnit(fsm.AppendHeader(nil, fsm.Header{Rules: rules.Newest, Time: 1}), &fsm.Unit{Ops: fsm.Own(&set, 1), Reply: &resp.Writer{}}, 0, 1, 0)
		if err := other.Apply(other.Index()+1, data, nil); err != nil {
			t.Fatal(err)
		}
	}
	base := archive.File{Kind: archive.Base, Group: g.id, Index: middle, Node: "n1", Term: 1}.Name()
	m[base] = snapshotOf(t, other)
	a := open(t, m)
	at := w.now - 300
	found, err := a.Find(context.Background(), Wish{At: at})
	if err != nil {
		t.Fatal(err)
	}
	state, err := lists(a, found)
	if problem := w.wrong(state, at); err != nil || problem != "" {
		t.Errorf("%v, %s", err, problem)
	}
	if why := a.excluded[base]; why == nil || errors.Is(why, archive.ErrDamaged) {
		t.Errorf("the base counts as %v", why)
	}
}
