package rdb

import (
	"fmt"
	"iter"

	"github.com/quorate/quorate/fsm/keyspace"
)

// Pieces is a key with a large value on its way to a file: a piece at a time, so that others
// get a turn. What it writes in all is what UsedKey writes for the value.
type Pieces struct {
	value  *keyspace.Frozen
	next   int          // element, node, or byte of a string
	form   byte         // the value's type
	groups *groupPieces // of a stream whose nodes are written

	object objectEncoding
	// These iterate over the encoding of an object, once that has begun.
	nextChunk func() ([]byte, bool)
	stop      func()
	chunk     []byte // What is left of the current chunk.
}

// BeginKey writes the beginning of a key: what comes before the first element of its value.
func (e *Encoder) BeginKey(key string, expireAt int64, u Usage, value *keyspace.Frozen) *Pieces {
	typeAt := e.key(key, expireAt, u)
	form := e.frozenType(value)
	e.buf[typeAt] = form
	if form == typeHashMetadata {
		e.firstExpiry(value.NextExpiry())
	}
	p := &Pieces{value: value, form: form}
	if form == typeModule2 {
		p.object = e.encodingOf(value.Object(), []byte(key))
		e.length(p.object.id)
	} else if value.Kind() != keyspace.KindString {
		e.length(uint64(value.Len()))
	}
	return p
}

func (e *Encoder) frozenType(value *keyspace.Frozen) byte {
	switch k := value.Kind(); k {
	case keyspace.KindString:
		return typeString
	case keyspace.KindList:
		return typeListQuick2
	case keyspace.KindSet:
		return typeSet
	case keyspace.KindZSet:
		return typeZSet2
	case keyspace.KindHash:
		return e.hashForm(value.NextExpiry())
	case keyspace.KindStream:
		return e.streamForm(value.Stream())
	case keyspace.KindObject:
		return typeModule2
	default:
		panic(fmt.Sprintf("rdb: value of unknown kind %d", k))
	}
}

// IsString reports whether the value is a string: one piece, for which nobody has to wait, as
// it is a copy.
func (p *Pieces) IsString() bool { return p.value.Kind() == keyspace.KindString }

// Release gives the value back. It may be called at any time, and must be at the end.
func (p *Pieces) Release() {
	if p.stop != nil {
		p.stop()
	}
	p.value.Thaw()
}

// Copied estimates the bytes that are in memory for the value's sake.
func (p *Pieces) Copied() int { return p.value.Size() }

// descentElements is how many elements of a sorted set are looked up at once.
const descentElements = 64

// Write writes elements until the Encoder holds size bytes, and reports whether there
// are more.
func (p *Pieces) Write(e *Encoder, size int) (more bool) {
	v := p.value
	if v.Kind() == keyspace.KindString {
		return p.writeString(e)
	}
	if v.Kind() == keyspace.KindObject {
		if more = p.writeItems(e, size); !more {
			e.endObject(p.object)
		}
		return more
	}
	for n := v.Len(); p.next < n; p.next++ {
		if e.Len() >= size {
			return true
		}
		switch v.Kind() {
		case keyspace.KindList:
			e.listNode(v.Node(p.next))
		case keyspace.KindSet:
			e.text(v.Member(p.next))
		case keyspace.KindHash:
			field, value, at := v.Field(p.next)
			e.field(p.form, field, value, at, v.NextExpiry())
		case keyspace.KindZSet:
			if e.LikeRedis {
				step := min(descentElements, n-p.next)
				v.Descend(n-p.next-step, n-p.next, e.scored)
				p.next += step - 1
			} else {
				e.scored(v.Scored(p.next))
			}
		case keyspace.KindStream:
			e.streamNode(v.NextNode())
		case keyspace.KindString, keyspace.KindObject: // Written above.
		}
	}
	if v.Kind() != keyspace.KindStream {
		return false
	}
	if p.groups == nil {
		e.streamCounters(v.Stream())
		p.groups = newGroupPieces(v.Stream(), p.form)
	}
	return p.groups.write(e, size)
}

// writeItems writes an object's items until e holds size bytes, and reports whether there are more.
// Where it stops does not depend on how the type divides its chunks, so all replicas produce the same
// parts, and a new primary can continue a transfer.
func (p *Pieces) writeItems(e *Encoder, size int) (more bool) {
	if p.nextChunk == nil {
		p.nextChunk, p.stop = iter.Pull(p.object.items)
	}
	for {
		n := min(len(p.chunk), max(size-e.Len(), 0))
		e.Append(p.chunk[:n])
		if p.chunk = p.chunk[n:]; len(p.chunk) > 0 {
			return true
		}
		if p.chunk, more = p.nextChunk(); !more {
			return false
		}
	}
}

// stringPiece is how much of a string is written at once if it isn't compressed.
const stringPiece = 256 << 10

// writeString writes what blob does. A string that stays as it is isn't copied as a whole.
func (p *Pieces) writeString(e *Encoder) (more bool) {
	b := p.value.Str()
	if p.next == 0 {
		if len(b) >= compressFrom && !e.Uncompressed && e.compressed(b) {
			return false
		}
		e.length(uint64(len(b)))
	}
	part := b[p.next:min(len(b), p.next+stringPiece)]
	e.buf = append(e.buf, part...)
	p.next += len(part)
	return p.next < len(b)
}
