package call

import (
	"sort"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// LiveHash is a view of a hash that hides expired fields, which a read cannot delete.
type LiveHash struct {
	*keyspace.Hash
	c          *ReadCall
	hasExpired bool // The hash contains expired fields.

	expired      []int // The positions of those fields, if expiredKnown is set.
	expiredKnown bool
}

// LiveHash returns a view of h without the fields that have expired at the time of the call.
func (c *ReadCall) LiveHash(h *keyspace.Hash) LiveHash {
	at := h.NextExpiry()
	return LiveHash{Hash: h, c: c, hasExpired: at != 0 && c.Passed(at)}
}

// allExpired reports whether all fields have expired, in which case the key counts as missing.
func (l *LiveHash) allExpired() bool {
	if !l.hasExpired || !l.AllDue(l.c.Now()) {
		return false
	}
	_, last := l.CountDue(l.c.Now())
	return l.c.Expired(last)
}

// Len returns the number of fields.
func (l *LiveHash) Len() int {
	if !l.hasExpired {
		return l.Hash.Len()
	}
	n, last := l.CountDue(l.c.Now())
	l.c.Expired(last)
	return l.Hash.Len() - n
}

// Get returns the value of a field.
func (l *LiveHash) Get(field []byte, scratch *listpack.Scratch) (value []byte, ok bool) {
	if l.hasExpired && l.c.Expired(l.ExpireAt(field)) {
		return nil, false
	}
	return l.Hash.Get(field, scratch)
}

// Has reports whether a field exists.
func (l *LiveHash) Has(field []byte) bool {
	return l.Hash.Has(field) && (!l.hasExpired || !l.c.Expired(l.ExpireAt(field)))
}

// Reply replies with the value of a field, or null.
func (l *LiveHash) Reply(field []byte) {
	var scratch listpack.Scratch
	if value, ok := l.Get(field, &scratch); ok {
		l.c.Bulk(value)
	} else {
		l.c.Null()
	}
}

// At returns the field and value at position i, counting only fields that have not expired.
func (l *LiveHash) At(i int, scratch *keyspace.HashScratch) (field, value []byte) {
	if l.hasExpired && !l.expiredKnown {
		l.expired, l.expiredKnown = l.Due(l.c.Now()), true
	}
	// Skip n expired fields, where n is the smallest number for which more than i live fields
	// precede the next expired one.
	i += sort.Search(len(l.expired), func(n int) bool { return l.expired[n]-n > i })
	return l.Hash.At(i, scratch)
}

// Each calls fn with every field and value until it returns false.
func (l *LiveHash) Each(fn func(field, value []byte) bool) {
	if !l.hasExpired {
		l.Hash.Each(fn)
		return
	}
	l.EachTimed(func(field, value []byte, at int64) bool { return l.c.Expired(at) || fn(field, value) })
}

// Scan is like keyspace.Hash.Scan, but skips expired fields.
func (l *LiveHash) Scan(cursor uint64, count int, fn func(field, value []byte)) uint64 {
	return l.Hash.Scan(cursor, count, func(field, value []byte) {
		if !l.hasExpired || !l.c.Expired(l.ExpireAt(field)) {
			fn(field, value)
		}
	})
}

// PropagateFieldExpiry propagates an HPEXPIREAT that makes fields expire at the given time.
func (c *WriteCall) PropagateFieldExpiry(key []byte, at int64, fields ...[]byte) {
	if c.Propagating() {
		effect := [][]byte{[]byte("HPEXPIREAT"), key, strconv.AppendInt(nil, at, 10), []byte("FIELDS"), strconv.AppendInt(nil, int64(len(fields)), 10)}
		c.Propagate(append(effect, fields...)...)
	}
}

// PropagateFieldExpiries propagates the current expiry of each of the fields that has one.
func (c *WriteCall) PropagateFieldExpiries(key []byte, h *keyspace.Hash, fields [][]byte) {
	for from := 0; from < len(fields); {
		at, to := h.ExpireAt(fields[from]), from+1
		for to < len(fields) && h.ExpireAt(fields[to]) == at {
			to++
		}
		if at != 0 {
			c.PropagateFieldExpiry(key, at, fields[from:to]...)
		}
		from = to
	}
}
