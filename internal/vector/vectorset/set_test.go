package vectorset

import (
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/quorate/quorate/internal/vector"
	"github.com/quorate/quorate/test/seeds"
)

var testKey = Key{Name: "key"}

// A fixture is a set with its model.
type fixture struct {
	*Set
	model  map[string]Element
	random *rand.Rand
}

func newFixture(t *testing.T, size int) fixture {
	t.Helper()
	space := vector.NewSpace(vector.Params{Type: vector.Int8, Dim: 32, Metric: vector.Cosine, M: 8, EFConstruction: 40})
	f := fixture{New(space), map[string]Element{}, rand.New(rand.NewPCG(seeds.New(t), 0))}
	for i := range size {
		f.put(strconv.Itoa(i))
	}
	return f
}

func (f fixture) clone() fixture { return fixture{f.Clone(), maps.Clone(f.model), f.random} }

func (f fixture) point() vector.Point {
	blob := make([]byte, f.space.Dim)
	for i := range 8 {
		blob[i] = byte(f.random.Uint32())
	}
	return f.space.Point(blob)
}

func (f fixture) put(name string) vector.Point {
	f.model[name] = Element{Name: name, Point: f.point()}
	f.Put(f.model[name])
	f.Track(testKey)
	return f.model[name].Point
}

func (f fixture) remove(name string) {
	delete(f.model, name)
	f.Remove(name)
	f.Track(testKey)
}

// link does a worker's job. No worker may be running.
func (f fixture) link() {
	for g := f.handle.Load(); g.scheduled; {
		g.serve(noFile, func(step func() bool) {
			for more := true; more; {
				more = step()
			}
		})
	}
}

func noFile(Graph) {}

func sameMatch(a, b Match) bool { return compareMatches(a, b) == 0 }

// check compares both kinds of search with the model, and returns how many elements Search missed.
func (f fixture) check(t *testing.T, q Query) (missed int) {
	t.Helper()
	var all []Match
	for _, e := range f.model {
		if q.accepts(&e) {
			all = append(all, Match{&e, f.space.Distance(q.Point, e.Point)})
		}
	}
	slices.SortFunc(all, compareMatches)
	if got := f.Scan(q); !slices.EqualFunc(got, all[:q.Count], sameMatch) {
		t.Fatalf("Scan: got %v, want %v", got, all[:q.Count])
	}
	got, previous := f.Search(q, 20), -1
	for _, m := range got {
		rank, found := slices.BinarySearchFunc(all, m, compareMatches)
		if !found || rank <= previous {
			t.Fatalf("Search: %s is outdated, repeated or out of order", m.Name)
		}
		if previous = rank; rank >= q.Count {
			missed++
		}
	}
	if len(got) != q.Count {
		t.Fatalf("Search: got %d elements, want %d", len(got), q.Count)
	}
	return missed
}

func (t *tree) balanced() bool {
	return t == nil || t.left.balanced() && t.right.balanced() &&
		max(t.left.weight(), t.right.weight()) <= maxImbalance*min(t.left.weight(), t.right.weight())
}

func TestRandomHistory(t *testing.T) {
	const rounds, count, names = 150, 5, 3000
	f, missed := newFixture(t, 2000), 0
	f.link()
	var running sync.WaitGroup
	stop := make(chan struct{})
	defer running.Wait()
	defer close(stop)
	for range 2 {
		running.Go(func() { Work(stop, noFile, func(step func() bool) { step() }) })
	}
	saved := f.clone()
	for range rounds {
		for range 10 {
			f.put(strconv.Itoa(f.random.IntN(names)))
			f.put(strconv.Itoa(f.random.IntN(names)))
			f.remove(strconv.Itoa(f.random.IntN(names)))
		}
		q := Query{Point: f.point(), Count: count}
		switch f.random.IntN(8) {
		case 0:
			saved = f.clone()
		case 1:
			f = saved.clone()
		case 2, 3:
			q.Accept = func(e *Element) bool { return e.Name[0] != '1' }
		}
		missed += f.check(t, q) + saved.check(t, q)
		if !f.root.balanced() || f.Len() != len(f.model) {
			t.Fatal("the tree is unbalanced or has the wrong size")
		}
	}
	if total := 2 * rounds * count; missed > total/20 {
		t.Errorf("Search missed %d of %d elements", missed, total)
	}
}

func TestWritesAreVisibleBeforeLinking(t *testing.T) {
	f := newFixture(t, 2000)
	f.link()
	for _, name := range []string{"new", "17"} {
		q := Query{Point: f.put(name), Count: 1}
		if f.check(t, q) != 0 {
			t.Errorf("%s was not found", name)
		}
		f.link()
		f.remove(name)
		f.check(t, q)
	}
}

func TestRemovalDuringSearch(t *testing.T) {
	f := newFixture(t, 4000)
	f.link()
	during := sync.OnceValue(func() bool {
		f.remove("17")
		f.link()
		return true
	})
	got := f.Clone().Search(Query{f.Get("17").Point, 1, func(*Element) bool { return during() }}, 10)
	if got[0].Name != "17" {
		t.Errorf("got %s, but the clone still has 17", got[0].Name)
	}
}

func TestDiffSkipsSharedNodes(t *testing.T) {
	f := newFixture(t, 10_000)
	before, steps := f.root, 0
	f.put("5000x")
	f.remove(before.element.Name)
	for d := newDiff(before, f.root); !d.done(); steps++ {
		d.step()
	}
	if steps > 400 {
		t.Errorf("two changes took %d steps", steps)
	}
}

func TestWhichSetKeepsTheGraph(t *testing.T) {
	f := newFixture(t, MinGraphLen)
	h, copied, rolledBack := f.handle.Load(), f.Clone(), f.Clone()
	if copied.Track(Key{Name: "copy"}); copied.handle.Load() == h {
		t.Error("a copy shares the graph")
	}
	if f.Track(Key{Name: "renamed"}); f.handle.Load() != h {
		t.Error("renaming loses the graph")
	}
	if rolledBack.Track(Key{Name: "renamed"}); rolledBack.handle.Load() != h {
		t.Error("a rollback loses the graph")
	}
	for f = newFixture(t, MinGraphLen); f.Len() > 10; {
		f.remove(f.At(0).Name)
	}
	if f.handle.Load() != nil {
		t.Error("a small set keeps its graph")
	}
}

func liveBytes() int {
	runtime.GC()
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc) + int(vector.Held())
}

func TestMemoryIsCounted(t *testing.T) {
	before := liveBytes()
	f := newFixture(t, 8000)
	f.model = nil
	f.link()
	if used := liveBytes() - before; used > f.MemUsage()*3/2 || used < f.MemUsage()/2 {
		t.Errorf("MemUsage is %d, but the set and its graph take %d bytes", f.MemUsage(), used)
	}
}

func TestCongestedGraphIsFreed(t *testing.T) {
	g := func() weak.Pointer[graph] {
		f := newFixture(t, MinGraphLen)
		f.link()
		for i := range 2 * maxBacklog {
			f.put(strconv.Itoa(-i))
		}
		defer runtime.KeepAlive(f.Set)
		f.handle.Load().serve(noFile, func(step func() bool) {
			for range 200 {
				step()
			}
		})
		if !Congested(testKey) || Congested(Key{Name: "other"}) {
			t.Error("exactly one key should be congested")
		}
		return weak.Make(f.handle.Load().graph)
	}()
	for end := time.Now().Add(time.Minute); g.Value() != nil || vector.Held() > 0 || AnyCongested(); runtime.GC() {
		if busy := workers.dequeue(); busy != nil {
			busy.serve(noFile, func(func() bool) {})
		}
		if time.Now().After(end) {
			t.Fatalf("the graph outlives its set, with %d mapped bytes", vector.Held())
		}
	}
}

// TestReplayedSetIsNotCongested grows a set before any worker runs, as after a restart.
func TestReplayedSetIsNotCongested(t *testing.T) {
	f := newFixture(t, 2*maxBacklog)
	if f.handle.Load().serve(noFile, func(step func() bool) { step() }); Congested(testKey) {
		t.Error("the backlog of a rebuild delays writes")
	}
}

func TestSignature(t *testing.T) {
	f := newFixture(t, 2000)
	signature := func() Signature { return f.handle.Load().describe().Signature() }
	before := signature()
	for i := range 100 {
		f.put(strconv.Itoa(i))
	}
	if before.Overlap(signature()) == 0 {
		t.Error("a few changes make the set unrecognizable")
	}
	for i := range f.Len() {
		f.put(strconv.Itoa(i))
	}
	if before.Overlap(signature())+before.Overlap("other") > 0 {
		t.Error("a set with other vectors is recognized")
	}
}

func BenchmarkScan(b *testing.B) {
	const size, dim = 200_000, 320
	s, random := New(vector.NewSpace(vector.Params{Type: vector.Int8, Dim: dim, Metric: vector.Cosine})), rand.NewChaCha8([32]byte{})
	for _, i := range rand.New(random).Perm(size) {
		blob := make([]byte, dim)
		_, _ = random.Read(blob) // It never fails.
		s.Put(Element{Name: strconv.Itoa(i), Point: s.space.Point(blob)})
	}
	for b.Loop() {
		s.Scan(Query{Point: s.At(0).Point, Count: 10})
	}
}
