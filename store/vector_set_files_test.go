package store

import (
	"encoding/binary"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/vector"
	"github.com/quorate/quorate/internal/vector/vectorset"
)

// growSet adds elements to a set, and waits until they are linked.
func growSet(t *testing.T, s *vectorset.Set, key string) {
	t.Helper()
	for range vectorset.MinGraphLen {
		blob := binary.LittleEndian.AppendUint64(nil, uint64(s.Len()+1)*0x9e3779b97f4a7c15)
		s.Put(vectorset.Element{Name: strconv.Itoa(s.Len()), Point: s.Space().Point(blob)})
	}
	s.Track(vectorset.Key{Name: key})
	for end := time.Now().Add(time.Minute); s.Pending() > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the set is not linked")
		}
	}
}

func TestEachVectorSetKeepsOneFile(t *testing.T) {
	dir, stop := t.TempDir(), make(chan struct{})
	f := openSetFiles(graphFiles{dir: dir, log: hclog.NewNullLogger()})
	var worker sync.WaitGroup
	worker.Go(func() { vectorset.Work(stop, f.load, func(step func() bool) { step() }) })
	defer worker.Wait()
	defer close(stop)
	expectFiles := func(want int) {
		t.Helper()
		runtime.GC()
		f.saveAll(true)
		if got, err := os.ReadDir(dir); len(got) != want || err != nil {
			t.Fatalf("got %v, %v, want %d files", got, err, want)
		}
	}
	s := vectorset.New(vector.NewSpace(vector.Params{Type: vector.Int8, Dim: 8, Metric: vector.Cosine, M: 4, EFConstruction: 10}))
	for range 2 {
		growSet(t, s, "original")
		expectFiles(1)
	}
	copied := s.Clone()
	growSet(t, copied, "copy")
	expectFiles(2)
	runtime.KeepAlive(s)
	expectFiles(2) // The original is gone, but its file remains for a while.
	f.prune(time.Now().Add(-time.Nanosecond))
	expectFiles(1)
	runtime.KeepAlive(copied)
}
