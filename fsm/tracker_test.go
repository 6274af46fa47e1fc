package fsm

import (
	"slices"
	"testing"
)

// heardKeys is a Tracker that remembers which keys it heard of.
type heardKeys struct{ keys []string }

func (h *heardKeys) Changed(_ int64, key []byte) { h.keys = append(h.keys, string(key)) }
func (h *heardKeys) Replaced()                   { h.keys = append(h.keys, "all") }
func (h *heardKeys) Applied()                    {}
func (h *heardKeys) Missed(int64, int64, []byte) {}

// TestCopiesAreNoChanges: who caches a key isn't notified when another group gets a copy of it, but when its slot changes the group.
func TestCopiesAreNoChanges(t *testing.T) {
	p := newPair(t, clusterOptions)
	heard := &heardKeys{}
	p.leader.tracker = heard
	mine, theirs := &SlotSet{}, &SlotSet{}
	mine.Add(0, 8191) // b
	theirs.Add(8192, 16383)
	set := func(key string) Op {
		return Op{Cmd: writeNamed("SET"), Args: [][]byte{[]byte("SET"), []byte(key), []byte("v")}, Slot: -1}
	}
	p.apply(0, Own(mine, 1)...)
	p.apply(0, Take("1", theirs)...)
	heard.keys = nil
	if got := p.apply(0, Into("1", 1, []Op{set("a")})); string(got) != "*2\r\n+OK\r\n+OK\r\n" {
		t.Fatalf("the copy: %q", got)
	}
	p.apply(0, set("b"))
	if want := []string{"b"}; !slices.Equal(heard.keys, want) {
		t.Errorf("it heard of %q, want %q", heard.keys, want)
	}
	p.apply(0, Gain(theirs, 2)...)
	if got := p.doWords("GET a"); got != "$1\r\nv\r\n" {
		t.Errorf("the copy is %q", got)
	}
}
