package sketchcmd

import (
	"bytes"
	"errors"
	"strconv"
	"testing"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

func dump(k *kind, s sketch.Sketch) []byte {
	v := keyspace.NewObjectValue(&object{k.typ, s})
	return rdb.AppendPlainDump(nil, &v)
}

// TestLoadAcrossSnapshots stores and restores a partly loaded value after each block.
func TestLoadAcrossSnapshots(t *testing.T) {
	original := sketch.NewTopK(sketch.TopKOptions{K: 100, Width: 2000, Depth: 3, Decay: 0.9})
	for i := range 1000 {
		original.Add([]byte(strconv.Itoa(i)), 1)
	}
	source, offset := streamOf(original), int64(0)
	var s sketch.Sketch
	s, err := newPartial(source.header)
	if err != nil {
		t.Fatal(err)
	}
	for block := range source.blocks(0, 5001) {
		if _, err := topK.loadBlock(s, offset+1, block); !errors.Is(err, errOrder) {
			t.Fatalf("a gap at %d: got %v", offset, err)
		}
		for range 2 {
			if s, err = topK.loadBlock(s, offset, block); err != nil {
				t.Fatal(err)
			}
			s = recode(t, topK, s)
		}
		offset += int64(len(block))
	}
	if _, ok := s.(*sketch.TopK); !ok || !bytes.Equal(dump(topK, s), dump(topK, original)) {
		t.Error("the loaded value differs")
	}
}

func recode(t *testing.T, k *kind, s sketch.Sketch) sketch.Sketch {
	var o keyspace.Object
	decode := func(chunk []byte) {
		var err error
		if o, err = k.decode(encodingVersion, o, chunk); err != nil {
			t.Fatal(err)
		}
	}
	for chunk := range (&object{k.typ, s}).Encode(1000) {
		decode(chunk)
	}
	if decode(nil); int64(o.MemUsage()) != s.MemUsage() {
		t.Fatalf("MemUsage changes from %d to %d", s.MemUsage(), o.MemUsage())
	}
	return o.(*object).content
}

func TestDamagedChunks(t *testing.T) {
	chunk := bloom.seal(5, []byte("data"))
	for i := range chunk {
		damaged := bytes.Clone(chunk)
		damaged[i]++
		for _, b := range [][]byte{damaged, chunk[:i]} {
			if _, err := bloom.unseal(5, b); err == nil {
				t.Errorf("%q is accepted", b)
			}
		}
	}
}
