package keyspace

import "math/bits"

// Warmer brings entries that are about to be looked up into the CPU's caches:
// each of its steps touches one memory location of every key before the next
// step needs it, so that the accesses overlap. The zero value is ready.
type Warmer struct {
	n     int
	finds [WarmBatch]warmFind
	sink  uintptr // keeps the compiler from leaving the accesses out
}

// WarmBatch is how many lookups overlap; a CPU has about a dozen accesses to
// memory in flight.
const WarmBatch = 16

type warmFind struct {
	d    *Dense[Entry]
	key  []byte
	hash uint32
	e    *Entry
}

// Add announces the lookup of a key. Its Find may come any time after Finish.
func (w *Warmer) Add(db *DB, slot uint16, key []byte) {
	if db.slots == nil {
		return
	}
	if w.n == WarmBatch {
		w.Finish()
	}
	w.finds[w.n] = warmFind{d: &db.slots[slot], key: key}
	w.n++
}

// Finish touches what the announced lookups will need. Its loops are short, for the CPU to see many
// accesses at once.
func (w *Warmer) Finish() {
	finds, sum := w.finds[:w.n], uintptr(0)
	for i := range finds {
		finds[i].hash = hashOf(finds[i].key)
	}
	for i := range finds {
		sum += uintptr(finds[i].d.tags[0])
	}
	for i := range finds {
		sum += finds[i].d.touchIndex(finds[i].hash)
	}
	for i := range finds {
		finds[i].e = finds[i].d.guess(finds[i].hash)
	}
	for i := range finds {
		if e := finds[i].e; e != nil {
			sum += uintptr(e.Name.n)
		}
	}
	for i := range finds {
		if e := finds[i].e; e != nil {
			sum += e.touchBlocks()
		}
	}
	w.sink += sum
	w.n = 0
}

// Walk prefetches keys and values for a loop over count entries. Call it before each position.
func (w *Warmer) Walk(at func(int) *Entry, pos, count int) {
	if pos%WarmBatch != 0 {
		return
	}
	var entries [WarmBatch]*Entry
	batch := entries[:min(WarmBatch, count-pos)]
	for i := range batch {
		batch[i] = at(pos + i)
	}
	for _, e := range batch {
		w.sink += e.touchBlocks()
	}
}

// WalkBack is like Walk, for a loop over d that counts down.
func (w *Warmer) WalkBack(d *Dense[Entry], pos int) {
	if from := pos + 1 - WarmBatch; from >= 0 {
		w.Walk(d.At, from, pos+1)
	}
}

func (e *Entry) touchBlocks() (sum uintptr) {
	if e.Name.n > 0 {
		sum = uintptr(*e.Name.p)
	}
	return sum + e.Value.touch()
}

// touchIndex reads the cell at which guess begins.
func (d *Dense[E]) touchIndex(hash uint32) uintptr {
	if l := d.large; l != nil {
		return uintptr(l.directory[hash>>l.shift].cells[hash&segmentMask].pos)
	}
	if len(d.index) == 0 {
		return 0
	}
	shift, _ := d.shape()
	return uintptr(d.index[hash>>shift])
}

// guess returns the first element whose hash looks right, or nil. It looks at
// no key.
func (d *Dense[E]) guess(hash uint32) *E {
	if d.large != nil {
		return d.large.guess(hash)
	}
	if len(d.index) == 0 {
		if at := tagged(d.tags, len(d.items), hash); at != 0 {
			return &d.items[bits.TrailingZeros64(at)/8]
		}
		return nil
	}
	shift, mask := d.shape()
	for i := hash >> shift; d.index[i] != 0; i = (i + 1) & mask {
		if c := uint32(d.index[i]); (c^hash)&^mask == 0 {
			return &d.items[c&mask-1]
		}
	}
	return nil
}

// cacheLine is what the CPU fetches at a time; warmLines bounds how many of a string are
// worth it: behind those it fetches ahead by itself.
const cacheLine, warmLines = 64, 4

// touch reads from where a value begins, and from each of the first lines of a string: it is about to
// be read or written as a whole, and writes that wait for memory hold up all that follow.
func (v *Value) touch() (sum uintptr) {
	switch {
	case v.p == nil || v.enc == encInt:
		return 0
	case v.kind != KindString || v.enc == encFrozen:
		return uintptr(*(*byte)(v.p))
	}
	b := v.bytes()
	for i := 0; i < len(b) && i < warmLines*cacheLine; i += cacheLine {
		sum += uintptr(b[i])
	}
	if n := len(b); n > 0 && n < warmLines*cacheLine {
		sum += uintptr(b[n-1])
	}
	return sum
}
