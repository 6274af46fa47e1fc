package admin

import (
	"fmt"
	"os"
	"runtime/metrics"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/slab"
	"github.com/quorate/quorate/internal/vector"
)

// This file computes the resident.* fields of MEMORY STATS, which show an operator why the process
// uses more memory than its data. Slabs hold keys and small values outside the Go heap, and holes
// are unused space between allocations. keyspace.Aside is a shard's hidden metadata database.

// A residentPart is one line in the account of the process's resident memory.
type residentPart struct {
	name  string
	bytes int64
}

// residentParts returns parts that add up to the resident memory, which comes first. docs/install.md
// explains them.
func (a *Admin) residentParts() []residentPart {
	var blocks, dictionaries, expiries int64
	for _, g := range a.Node.Groups() {
		g.View(func(m *fsm.Machine) {
			ks := m.Keyspace()
			add := func(f keyspace.Footprint) { dictionaries, expiries = dictionaries+f.Dictionaries, expiries+f.Expiries }
			for i := range ks.Databases() {
				add(ks.DB(i).Footprint())
			}
			add(ks.DB(keyspace.Aside).Footprint())
			blocks += ks.InSlabs()
		})
	}
	samples := [...]metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples[:])
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	objects, holes, free := value(1), value(2), value(3)
	live := min(max(value(0), dictionaries+expiries), objects)
	total, files := residentPages()
	parts := []residentPart{
		{"total", total},
		{"slabs.used", blocks}, {"slabs.holes", slab.Held() - blocks}, {"vectors", vector.Held()},
		{"heap.dictionaries", dictionaries}, {"heap.expiries", expiries}, {"heap.other", live - dictionaries - expiries},
		{"heap.new", objects - live}, {"heap.holes", holes}, {"heap.free", free},
		{"runtime", value(4) - value(5) - objects - holes - free}, {"files", files},
	}
	for _, p := range parts[1:] {
		total -= p.bytes
	}
	return append(parts, residentPart{"remainder", total})
}

// residentPages returns the bytes of all resident pages, and of those that belong to files. Both are zero
// without /proc.
func residentPages() (total, files int64) {
	text, _ := os.ReadFile("/proc/self/statm")
	if _, err := fmt.Sscan(string(text), new(int64), &total, &files); err != nil {
		return 0, 0
	}
	return total * int64(os.Getpagesize()), files * int64(os.Getpagesize())
}
