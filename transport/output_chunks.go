package transport

import (
	"slices"

	"github.com/quorate/quorate/internal/knob"
)

// copiedQueue returns the size up to which small chunks are copied into one.
func copiedQueue() int { return knob.CopiedPushes.Of(64 << 10) }

const (
	smallestShared = 128     // A reference to a shorter message costs more than a copy.
	fewChunks      = 16      // Fewer small messages in a row are not worth an allocation.
	packedChunk    = 1 << 10 // The capacity of a chunk of copies. Growing it would cause more garbage.
	keptChunks     = 256     // An empty list with a larger capacity is released.
)

// chunkList is a queue of bytes that refers to its sources. A message for many subscribers therefore
// exists once, however many of them lag. The zero value is empty.
type chunkList struct {
	chunks   [][]byte
	first    int  // The index of the oldest chunk.
	size     int  // In bytes.
	smallRun int  // How many of the last additions were small.
	packed   bool // The last chunk is the list's own, and holds copies.
}

// add appends b, which must not change until it has been written.
func (l *chunkList) add(b []byte) {
	if len(b) == 0 {
		return
	}
	last, small := len(l.chunks)-1, len(b) < smallestShared
	switch {
	case small && l.packed && len(b) <= cap(l.chunks[last])-len(l.chunks[last]):
		l.chunks[last] = append(l.chunks[last], b...)
	case small && l.smallRun >= fewChunks:
		l.chunks, l.packed = append(l.chunks, append(make([]byte, 0, packedChunk), b...)), true
	default:
		l.chunks, l.packed = append(l.chunks, b), false
	}
	if l.smallRun++; !small {
		l.smallRun = 0
	}
	l.size += len(b)
}

// moveTo appends all chunks to dst, and empties the list.
func (l *chunkList) moveTo(dst *chunkList) {
	if l.size == 0 {
		return
	}
	for _, b := range l.chunks[l.first:] {
		dst.add(b)
	}
	l.reset()
}

// take removes up to limit bytes, and returns them in dst, which must be empty. It takes more than the
// given number of chunks only if they are small enough to be copied into one.
func (l *chunkList) take(dst [][]byte, limit, chunks int) (taken [][]byte, n int) {
	for l.first < len(l.chunks) && n < limit {
		b := l.chunks[l.first]
		part := min(len(b), limit-n)
		if len(dst) >= chunks && n+part > copiedQueue() {
			break
		}
		dst, n = append(dst, b[:part]), n+part
		if l.chunks[l.first] = b[part:]; part == len(b) {
			l.chunks[l.first] = nil
			l.first++
		}
	}
	if l.size -= n; l.size == 0 {
		l.reset()
	} else if l.first > len(l.chunks)/2 {
		l.chunks, l.first = slices.Delete(l.chunks, 0, l.first), 0
	}
	return dst, n
}

func (l *chunkList) reset() { *l = chunkList{chunks: emptied(l.chunks)} }

// emptied returns chunks for reuse, without references to their bytes.
func emptied(chunks [][]byte) [][]byte {
	if cap(chunks) > keptChunks {
		return nil
	}
	clear(chunks)
	return chunks[:0]
}
