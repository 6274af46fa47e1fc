package sketchcmd

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
)

// This file serializes sketches (probabilistic values such as Bloom filters) for RDB files and for
// the chunks of SCANDUMP. A sketch's fields are its parameters and counts, and its sections are its
// arrays.
//
// Files and chunks both carry a sketch as a header and a body. The header is a sequence of varints:
// the number of fields, the fields, and the size of each section. The body is all sections in
// order.

const maxHeaderBytes = 32 << 10 // More than a Bloom filter with the most layers needs.

// stream is the serialized form of a sketch, or of the beginning of one.
type stream struct {
	header   []byte
	sections []sketch.Section
	size     int64 // Of the sections.
}

func streamOf(s sketch.Sketch) stream {
	image := s.Image()
	if p, ok := s.(*partial); ok {
		return stream{encodeHeader(p.fields, p.sizes), image.Sections, p.loaded}
	}
	sizes, total := make([]uint64, len(image.Sections)), int64(0)
	for i, section := range image.Sections {
		sizes[i], total = uint64(section.Len()), total+section.Len()
	}
	return stream{encodeHeader(image.Fields, sizes), image.Sections, total}
}

func encodeHeader(fields, sizes []uint64) []byte {
	b := binary.AppendUvarint(make([]byte, 0, 64), uint64(len(fields)))
	for _, n := range slices.Concat(fields, sizes) {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func decodeHeader(b []byte) (fields, sizes []uint64, ok bool) {
	var all []uint64
	for len(b) > 0 {
		n, size := binary.Uvarint(b)
		if size <= 0 || len(b) > maxHeaderBytes {
			return nil, nil, false
		}
		all, b = append(all, n), b[size:]
	}
	if len(all) == 0 || all[0] >= uint64(len(all)-1) {
		return nil, nil, false
	}
	return all[1 : 1+all[0]], all[1+all[0]:], true
}

// parts yields the body from an offset on.
func (s stream) parts(offset int64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		skip := offset
		for _, section := range s.sections {
			for part := range section.Parts() {
				if skip < int64(len(part)) && !yield(part[skip:]) {
					return
				}
				skip = max(skip-int64(len(part)), 0)
			}
		}
	}
}

// blocks is like parts, but all blocks except the last have the given size. They share a buffer.
func (s stream) blocks(offset, size int64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		buf, used := make([]byte, min(size, s.size)), 0
		for part := range s.parts(offset) {
			for len(part) > 0 {
				n := copy(buf[used:], part)
				if part, used = part[n:], (used+n)%len(buf); used == 0 && !yield(buf) {
					return
				}
			}
		}
		if used > 0 {
			yield(buf[:used])
		}
	}
}

// block returns up to size bytes of the body, or nil at its end.
func (s stream) block(offset, size int64) []byte {
	for b := range s.blocks(offset, size) {
		return b
	}
	return nil
}
