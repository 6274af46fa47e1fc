package keyspace

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/quorate/quorate/test/seeds"
)

type word struct{ Name }

// TestElementsBeginWithName looks at the types of all elements: Dense reads the
// name where it must lie.
func TestElementsBeginWithName(t *testing.T) {
	for name, offset := range map[string]uintptr{
		"Entry": unsafe.Offsetof(Entry{}.Name), "hashEntry": unsafe.Offsetof(hashEntry{}.Name),
		"setMember": unsafe.Offsetof(setMember{}.Name), "zsetElement": unsafe.Offsetof(zsetElement{}.Name),
	} {
		if offset != 0 {
			t.Errorf("%s has its Name at %d", name, offset)
		}
	}
	if size := unsafe.Sizeof(Entry{}); size != 32 {
		t.Errorf("an entry has %d bytes", size)
	}
}

// TestDenseAgainstModel drives a dictionary and a plain slice with the same
// random operations: same elements, same order, every key found where it is.
func TestDenseAgainstModel(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 1))
	var d Dense[word]
	var model []string
	find := func(w string) int {
		for i, m := range model {
			if m == w {
				return i
			}
		}
		return -1
	}
	for step := range 60000 {
		w := fmt.Sprint("k", r.IntN(1+step/40%700))
		want := find(w)
		if got := d.Find([]byte(w)); got != want {
			t.Fatalf("step %d: Find(%s) = %d, want %d", step, w, got, want)
		}
		grow := step/5000%2 == 0
		switch {
		case want < 0 && (grow || r.IntN(4) == 0):
			d.Add(word{NewName([]byte(w))})
			model = append(model, w)
		case want >= 0 && (!grow || r.IntN(4) == 0):
			if from := d.Delete(want); from != len(model)-1 {
				t.Fatalf("step %d: the element moved came from %d, want %d", step, from, len(model)-1)
			}
			model[want] = model[len(model)-1]
			model = model[:len(model)-1]
		}
		if d.Len() != len(model) {
			t.Fatalf("step %d: Len = %d, want %d", step, d.Len(), len(model))
		}
		if step%97 == 0 {
			for i, m := range model {
				if d.At(i).Key() != m {
					t.Fatalf("step %d: element %d is %s, want %s", step, i, d.At(i).Key(), m)
				}
			}
		}
	}
}

// cellsOf returns how many cells the index has.
func cellsOf(d *Dense[word]) int {
	if d.large == nil {
		return len(d.index)
	}
	cells := 0
	for i := 0; i < len(d.large.directory); i += d.large.places(i) {
		cells += segmentCells
	}
	return cells
}

// TestDenseChangesIndex lets a dictionary grow beyond the small index and shrink
// again, several times, and finds every element each time the index has changed.
func TestDenseChangesIndex(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 2))
	var d Dense[word]
	was, changes, large, next := 0, 0, 0, 0
	check := func() {
		if cellsOf(&d) == was {
			return
		}
		was = cellsOf(&d)
		changes++
		if d.large != nil {
			large++
		}
		for i := range d.Len() {
			if got := d.Find([]byte(d.At(i).Key())); got != i {
				t.Fatalf("%d elements, %d cells: element %d is found at %d", d.Len(), was, i, got)
			}
		}
		if d.Find([]byte("absent")) >= 0 {
			t.Fatal("found what isn't there")
		}
	}
	for range 2 {
		for d.Len() < 2<<smallBits {
			for range 1 + r.IntN(4) {
				d.Add(word{NewName(fmt.Append(nil, "k", next))})
				next++
				check()
			}
			if r.IntN(2) == 0 {
				d.Delete(r.IntN(d.Len()))
				check()
			}
		}
		for d.Len() > 0 {
			d.Delete(r.IntN(d.Len()))
			check()
		}
	}
	if changes < 40 || large < 6 {
		t.Fatalf("the index changed %d times, to a large one %d times", changes, large)
	}
}

// TestDenseGrowsInSteps: no element that is added or deleted has more moved than a small dictionary holds, and what is
// moved then belongs to one segment.
func TestDenseGrowsInSteps(t *testing.T) {
	var d Dense[word]
	most := 0
	step := func(change func()) {
		if d.large == nil {
			change()
			return
		}
		cells, chunks := cellsOf(&d), []*[largeChunk]word(nil)
		if d.Len()%16 == 0 { // copying them at each step takes long
			chunks = slices.Clone(d.large.chunks)
		}
		change()
		if d.large == nil {
			return
		}
		most = max(most, max(cellsOf(&d)-cells, cells-cellsOf(&d)))
		if n := min(len(chunks), len(d.large.chunks)); !slices.Equal(chunks[:n], d.large.chunks[:n]) {
			t.Fatalf("%d elements have moved", d.Len())
		}
	}
	const elements = 50000
	for i := range elements {
		e := word{NewName(fmt.Append(nil, i))}
		step(func() { d.Add(e) })
	}
	full := cellsOf(&d)
	if full < elements*4/3 || full > elements*4 {
		t.Errorf("%d elements have %d cells", elements, full)
	}
	c := d.clone()
	for d.Len() > 1 {
		step(func() { d.Delete(d.Len() / 2) })
	}
	if most != segmentCells {
		t.Errorf("one step has changed %d cells", most)
	}
	for i := range elements {
		if c.Find(fmt.Append(nil, i)) != i {
			t.Fatalf("the copy has lost element %d", i)
		}
	}
}
