package types

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// These checks cover the contracts of keyspace.Object and keyspace.ObjectType.

const (
	chunkBytes = 64 << 10
	maxVersion = 1<<keyspace.VersionBits - 1
)

func encode(o keyspace.Object, size int) []byte {
	items := make([]byte, 0, o.MemUsage())
	for chunk := range o.Encode(size) {
		items = append(items, chunk...)
	}
	return items
}

func (v *value) decode(items []byte, size int) (keyspace.Object, error) {
	return v.decodeVersion(int(v.typ.ID&maxVersion), items, size)
}

func (v *value) decodeVersion(version int, items []byte, size int) (o keyspace.Object, err error) {
	var buf []byte
	for chunk := range slices.Chunk(items, size) {
		buf = append(buf[:0], chunk...)
		if o, err = v.typ.Decode(version, o, buf); err != nil {
			return nil, err
		}
		clear(buf) // A chunk is valid only during the call.
	}
	if o, err = v.typ.Decode(version, o, nil); o == nil && err == nil {
		err = errors.New("no object")
	}
	return o, err
}

// checkChunks encodes and decodes in chunks of many sizes.
func checkChunks(t *testing.T, v *value) {
	m := v.machine(t)
	original := m.entry(t, v.key).Object()
	items := encode(original, chunkBytes)
	for chunk := range original.Encode(chunkBytes) {
		if len(chunk) > 8*chunkBytes {
			t.Fatalf("Encode(%d) yields a chunk of %d bytes", chunkBytes, len(chunk))
		}
	}
	for range original.Encode(1) {
		break // The runtime panics if Encode continues.
	}
	sizes := []int{7, 4099, len(items)}
	for size := 1; !v.large && size < min(len(items), 256); size++ {
		sizes = append(sizes, size)
	}
	for _, size := range sizes {
		if !bytes.Equal(encode(original, size), items) {
			t.Fatalf("Encode(%d) and Encode(%d) yield different items", size, chunkBytes)
		}
		o, err := v.decode(items, size)
		if err != nil {
			t.Fatalf("Decode in chunks of %d bytes: %v", size, err)
		}
		m.store(v.key, o)
		v.want(t, m, v.key, v.after[0], "the decoded value")
	}
	if _, err := v.decodeVersion(maxVersion, items, chunkBytes); err == nil {
		t.Errorf("Decode accepts the unknown version %d", maxVersion)
	}
}

// checkCorruption decodes damaged items. Decode must return an error or a usable value.
func checkCorruption(t *testing.T, v *value) {
	m, random := v.machine(t), rand.New(rand.NewPCG(seeds.New(t), 0))
	items := encode(m.entry(t, v.key).Object(), chunkBytes)
	var input []byte
	defer func() {
		if p := recover(); p != nil {
			t.Fatalf("panic for the items %.200q: %v\n%s", input, p, debug.Stack())
		}
	}()
	for _, input = range [][]byte{nil, items[:len(items)-1], slices.Concat(items, []byte{0xff})} {
		if _, err := v.decode(input, chunkBytes); err == nil {
			t.Errorf("Decode accepts %d bytes of an encoding that has %d", len(input), len(items))
		}
	}
	for range min(2000, 8+(8<<20)/len(items)) {
		input = corrupt(random, items)
		o, err := v.decode(input, 1+random.IntN(len(items)))
		if err != nil {
			continue
		}
		// RESTORE would accept this value, so commands and snapshots must be able to handle it.
		m.store(v.key, o)
		for _, args := range slices.Concat(v.commands("read", v.key, 0), v.changes(v.key, 1)) {
			ops := []fsm.Op{opOf(t, args)}
			if m.apply(t, ops...); ops[0].Result.Status == fsm.Panicked {
				t.Fatalf("%.40q panics for the items %.200q", args, input)
			}
		}
		if _, err := rdb.ParseDump(must(t, m, "DUMP", v.key).Str, nil); err != nil {
			t.Fatalf("Decode accepts the items %.200q, but not the value's next encoding: %v", input, err)
		}
	}
}

func corrupt(random *rand.Rand, items []byte) []byte {
	b, at := bytes.Clone(items), random.IntN(len(items))
	if random.IntN(2) == 0 {
		at %= 32 // Counts and options usually come first.
	}
	end := min(at+1+random.IntN(8), len(b))
	switch random.IntN(5) {
	case 0:
		return b[:at]
	case 1:
		return slices.Delete(b, at, end)
	case 2:
		return slices.Insert(b, at, items[at:end]...)
	case 3:
		return slices.Replace(b, at, end, rdb.AppendUnsignedItem(nil, random.Uint64()>>random.IntN(65))...)
	}
	b[at] ^= 1 << random.IntN(8)
	return b
}

// checkHeap compares MemUsage with the real heap, and checks that large clones share their storage.
func checkHeap(t *testing.T, v *value) {
	original := v.machine(t).entry(t, v.key).Object()
	items, usage := encode(original, chunkBytes), original.MemUsage()
	measure := func(create func() keyspace.Object) int {
		kept := make([]keyspace.Object, 1+(1<<20)/max(usage, 256)) // Enough to outweigh the noise.
		before := liveHeap()
		for i := range kept {
			kept[i] = create()
		}
		defer runtime.KeepAlive(kept)
		return (liveHeap() - before) / len(kept)
	}
	heap := measure(func() keyspace.Object {
		o, err := v.decode(items, chunkBytes)
		noError(t, err)
		return o
	})
	runtime.KeepAlive(items)
	if usage < heap/2 || usage > heap*2 {
		t.Errorf("MemUsage is %d, but the value takes %d bytes of the heap: they may differ by a factor of 2", usage, heap)
	}
	if clone := measure(original.Clone); v.large && clone > heap/4 {
		t.Errorf("Clone copies %d of the value's %d bytes: the limit is a quarter", clone, heap)
	}
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // A sync.Pool keeps its contents for one cycle.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// checkClone writes to both sides of a clone.
func checkClone(t *testing.T, v *value) {
	m, first, second := v.machine(t), v.sibling("first"), v.sibling("second")
	if v.typ != nil { // This part is for the race detector.
		o := m.entry(t, v.key).Object()
		var readers sync.WaitGroup
		readers.Go(func() { o.Clone() })
		readers.Go(func() { encode(o.Clone(), chunkBytes) })
		encode(o, chunkBytes)
		readers.Wait()
	}
	expect(t, m, "1", "COPY", v.key, first)
	run(t, m, v.changes(v.key, 1))
	v.want(t, m, first, v.after[0], "the clone, after a write to the original")
	expect(t, m, "1", "COPY", v.key, second)
	run(t, m, v.changes(second, 2))
	run(t, m, v.changes(first, 3))
	v.want(t, m, v.key, v.after[1], "the original, after writes to its clones")
	run(t, m, v.changes(v.key, 3))
	v.want(t, m, second, v.after[2], "the clone, after different writes to both")
}

// checkRebuild runs the commands of Rebuild once, and then each of them twice.
func checkRebuild(t *testing.T, v *value) {
	m := v.machine(t)
	for i, name := range []string{"once", "twice"} {
		key := v.sibling(name)
		for command := range v.typ.Rebuild([]byte(key), m.entry(t, v.key).Object()) {
			var args []string
			size := 0
			for _, arg := range command {
				args, size = append(args, string(arg)), size+len(arg)
			}
			if size > 3<<19 {
				t.Fatalf("Rebuild yields a command of %d bytes; split it at 1 MiB or less", size)
			}
			run(t, m, slices.Repeat([][]string{args}, i+1))
		}
		v.want(t, m, key, v.after[0], "the value after running each command of Rebuild "+name)
	}
	for range v.typ.Rebuild([]byte(v.key), m.entry(t, v.key).Object()) {
		break // The runtime panics if Rebuild continues.
	}
}

// checkLevel checks that no value can appear while a node may not know its type.
func checkLevel(t *testing.T, v *value) {
	level, file := rules.Level(v.typ.Level), v.file(t)
	if level <= rules.First || level > rules.Newest {
		t.Fatalf("the type has level %d; add a rule for it to package rules", level)
	}
	for _, args := range slices.Concat(v.commands("create", v.key, 0), v.changes(v.key, 1),
		v.commands("random", v.key, 0), v.commands("read", v.key, 0)) {
		if cmd := opOf(t, args).Cmd; cmd.Group != "generic" && cmd.Level < level {
			t.Errorf("%s has level %d, but its type needs level %d", cmd.Name, cmd.Level, level)
		}
	}
	m := newMachine(t)
	m.level = level - 1
	refused(t, m, "Bad data format", "RESTORE", v.key, "0", v.dump)
	refused(t, m, "Unknown Redis command", script(v.key, v.commands("create", v.key, 0), "n")...)
	expect(t, m, "0", "DBSIZE")
	level = rules.Level(v.machine(t).entry(t, v.key).Level())
	if m.level = level; v.typ.Redis != nil { // The payload has the layout of Redis.
		m.level = rules.RedisModules
	}
	v.put(t, m, v.key)

	_, err := newMachine(t).Load(bytes.NewReader(file), m.now, false, fsm.Options{Level: level - 1})
	if _, ok := errors.AsType[*rules.NeededError](err); !ok {
		t.Errorf("loading a file below the type's level: got %v, want a NeededError", err)
	}
	m = newMachine(t)
	_, err = m.Load(bytes.NewReader(file), m.now, false, fsm.Options{Level: level})
	noError(t, err)
	v.want(t, m, v.key, v.after[0], "the value from an RDB file")
}

// file returns an RDB file with the value, as another server would write it.
func (v *value) file(t *testing.T) []byte {
	var e rdb.Encoder
	e.Header()
	e.SelectDB(0)
	e.UsedKey(v.key, 0, rdb.Unknown, &v.machine(t).entry(t, v.key).Value)
	var file bytes.Buffer
	w := rdb.NewWriter(&file)
	_, err := w.Write(e.Bytes())
	noError(t, errors.Join(err, w.Finish()))
	return file.Bytes()
}
