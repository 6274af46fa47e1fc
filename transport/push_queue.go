package transport

import "github.com/quorate/quorate/internal/knob"

// A message to many subscribers is encoded once. Each session copies it behind what waits for it already, so that
// one call writes all; that costs least while the clients read. Those who don't read would have a copy each of
// everything until they are closed. So a queue that has grown beyond copiedQueue refers to the messages that come
// next, and their bytes exist once for all. They are gathered again when they are written.

// copiedQueue returns the size up to which a queue has copies of messages.
func copiedQueue() int { return knob.CopiedPushes.Of(64 << 10) }

// smallestShared is from which size a message takes more room than a reference to it.
const smallestShared = 128

// pushQueue is what waits to be written to one session. The zero value is empty. Not safe for concurrent use.
type pushQueue struct {
	pieces [][]byte // the oldest first; they may belong to others as well and never change
	own    []byte   // copies, behind the pieces
	size   int      // of all
}

// add appends a message, which must never change.
func (q *pushQueue) add(b []byte) {
	if len(b) < smallestShared || q.size+len(b) <= copiedQueue() {
		if len(q.own) >= copiedQueue() { // Growing a long buffer would briefly need twice its memory.
			q.pieces, q.own = append(q.pieces, q.own), nil
		}
		q.own = append(q.own, b...)
	} else {
		if len(q.own) > 0 {
			q.pieces = append(q.pieces, q.own)
			q.own = nil
		}
		q.pieces = append(q.pieces, b)
	}
	q.size += len(b)
}

// take removes what is to be written next. It may use buf, which is empty. own reports whether the caller may change what
// it gets.
func (q *pushQueue) take(buf []byte) (b []byte, own bool) {
	switch {
	case len(q.pieces) == 0:
		b, own = q.own, true
		q.own = buf
	case len(q.pieces[0]) >= copiedQueue()/2:
		b = q.next()
	default:
		b, own = buf, true
		for len(q.pieces) > 0 && len(b)+len(q.pieces[0]) <= copiedQueue() {
			b = append(b, q.next()...)
		}
	}
	q.size -= len(b)
	return b, own
}

// next removes the first piece.
func (q *pushQueue) next() []byte {
	b := q.pieces[0]
	q.pieces[0] = nil
	if q.pieces = q.pieces[1:]; len(q.pieces) == 0 {
		q.pieces = nil
	}
	return b
}

// appendTo appends all to dst and empties the queue.
func (q *pushQueue) appendTo(dst []byte) []byte {
	for _, b := range q.pieces {
		dst = append(dst, b...)
	}
	dst = append(dst, q.own...)
	own := q.own[:0]
	if cap(own) > keepOutput() {
		own = nil
	}
	*q = pushQueue{own: own}
	return dst
}
