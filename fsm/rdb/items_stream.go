package rdb

import (
	"cmp"
	"iter"
	"math"
)

// This file reads and writes the values of Redis modules, such as Bloom filters and time series, in
// RDB format. Such a value is a sequence of items: integers, doubles and strings, each with a type
// tag. Items are processed one at a time, so the encoding of a large value need not be buffered
// whole.

// itemReader implements keyspace.ItemReader.
type itemReader struct {
	d   *Decoder
	err error
}

func (r *itemReader) OK() bool { return r.err == nil }

func (r *itemReader) expect(want uint64) bool {
	if r.err == nil {
		var tag uint64
		if tag, r.err = r.d.src.count(); tag != want {
			r.err = cmp.Or(r.err, malformed("module item of type %d instead of %d", tag, want))
		}
	}
	return r.err == nil
}

func (r *itemReader) Unsigned() (n uint64) {
	if r.expect(moduleUnsigned) {
		n, r.err = r.d.src.count()
	}
	return n
}

func (r *itemReader) Double() float64 {
	var n uint64
	if r.expect(moduleDouble) {
		n, r.err = r.d.src.uint64()
	}
	return math.Float64frombits(n)
}

func (r *itemReader) Bytes() (b []byte) {
	if r.expect(moduleString) {
		b, r.err = r.d.bytes(&r.d.room)
	}
	return b
}

func (r *itemReader) skipRest() {
	var item []byte
	for more := true; more && r.err == nil; {
		item, more, r.err = r.d.appendItem(item[:0])
	}
}

// itemWriter implements keyspace.ItemWriter. It yields chunks until the consumer stops.
type itemWriter struct {
	buf     []byte
	yield   func([]byte) bool
	stopped bool
}

func (w *itemWriter) flush(atLeast int) {
	if len(w.buf) >= atLeast {
		w.stopped = w.stopped || !w.yield(w.buf)
		w.buf = w.buf[:0]
	}
}

func (w *itemWriter) Unsigned(all ...uint64) {
	for _, n := range all {
		w.buf = AppendUnsignedItem(w.buf, n)
	}
}

func (w *itemWriter) Double(all ...float64) {
	for _, f := range all {
		if math.IsNaN(f) {
			f = math.NaN() // The bits of a computed NaN depend on the processor.
		}
		w.buf = AppendDoubleItem(w.buf, f)
	}
	w.flush(objectChunk)
}

func (w *itemWriter) Bytes(b []byte) {
	w.buf = AppendStringItem(w.buf, b)
	w.flush(objectChunk)
}

func (w *itemWriter) Parts(n int64, parts iter.Seq[[]byte]) {
	w.buf = AppendStringHeader(w.buf, int(n))
	for part := range parts {
		w.buf = append(w.buf, part...)
		if w.flush(objectChunk); w.stopped {
			return
		}
	}
}
