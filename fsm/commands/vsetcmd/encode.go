package vsetcmd

import (
	"iter"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file serializes a vector set in two forms: as chunks of an RDB module value, for snapshots
// and DUMP, and as VADD commands, which "quorate restore" sends if the set is too large for
// RESTORE. Both have each vector as it is stored (raw), which is normalized and quantized, and the
// factors that restore its magnitude (scale). Neither has the search graph.

// Encode implements keyspace.Object. decode.go describes the layout.
func (s *set) Encode(size int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		w := &chunker{size: max(size, 1), yield: yield}
		for _, n := range []int{s.dim, s.Len(), s.m<<8 | int(s.quantization), s.ef, s.inputDim} {
			w.chunk = rdb.AppendUnsignedItem(w.chunk, uint64(n))
		}
		for e := range s.From("") {
			if !writeString(w, e.Name) || !writeString(w, e.Attributes) || !writeString(w, s.raw(e)) {
				return
			}
			w.chunk = rdb.AppendUnsignedItem(w.chunk, packScale(e))
		}
		yield(w.chunk)
	}
}

type chunker struct {
	chunk []byte
	size  int
	yield func([]byte) bool
}

// writeString adds a string item, and yields the chunks that it fills.
func writeString[T string | []byte](w *chunker, text T) bool {
	w.chunk = rdb.AppendStringHeader(w.chunk, len(text))
	for len(text) > 0 {
		if len(w.chunk) >= w.size {
			if !w.yield(w.chunk) {
				return false
			}
			w.chunk = w.chunk[:0]
		}
		n := min(len(text), w.size-len(w.chunk))
		w.chunk, text = append(w.chunk, text[:n]...), text[n:]
	}
	return true
}

// storedHeaderBytes is the size of what precedes the raw vector in the argument of VADD STORED: the
// dimension, the input dimension and the scale.
const storedHeaderBytes = 4 + 4 + 8

// rebuild implements keyspace.ObjectType.Rebuild. It uses our own form STORED, because the original
// vectors are lost: FP32 would round them again, and could not reverse REDUCE.
func rebuild(key []byte, o keyspace.Object) iter.Seq[[][]byte] {
	s := o.(*set)
	return func(yield func([][]byte) bool) {
		for e := range s.From("") {
			stored := le.AppendUint32(le.AppendUint32(nil, uint32(s.dim)), uint32(s.inputDim))
			stored = append(le.AppendUint64(stored, packScale(e)), s.raw(e)...)
			args := [][]byte{[]byte("VADD"), key, []byte("STORED"), stored}
			for _, arg := range []string{
				e.Name, quantizationOptions[s.quantization], "M", strconv.Itoa(s.m), "EF", strconv.Itoa(s.ef),
				"SETATTR", e.Attributes,
			} {
				args = append(args, []byte(arg))
			}
			if !yield(args) {
				return
			}
		}
	}
}
