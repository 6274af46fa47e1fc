package luavm

// Arena is memory for the tables of one run. Nothing that a run creates outlives it, so the next
// run can use the same memory, and short scripts leave no work for the garbage collector. The zero
// Arena is ready to use. It grows to what runs need, up to about 600 KiB.
type Arena struct {
	tables slab[Table]
	parts  tableParts
}

// tableParts is memory for the hash and array parts of tables.
type tableParts struct {
	nodes  slab[node]
	values slab[Value]
}

// arenaParts is the most nodes, and the most values, that an arena has.
const arenaParts = 8192

// Reset makes the arena's memory available again. The tables in it must no longer be used.
func (a *Arena) Reset() {
	a.tables.reset(1024)
	a.parts.nodes.reset(arenaParts)
	a.parts.values.reset(arenaParts)
}

// slab hands out zeroed parts of a buffer, and falls back to the heap when that is used up.
type slab[T any] struct {
	buf    []T
	used   int
	wanted int
}

func (s *slab[T]) take(n int) []T {
	s.wanted += n
	if n > len(s.buf)-s.used {
		return make([]T, n)
	}
	s.used += n
	return s.buf[s.used-n : s.used : s.used]
}

func (s *slab[T]) reset(limit int) {
	if size := ceilPow2(min(s.wanted, limit)); size > len(s.buf) {
		s.buf = make([]T, size)
	} else {
		clear(s.buf[:s.used])
	}
	s.used, s.wanted = 0, 0
}
