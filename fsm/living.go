package fsm

import (
	"sort"

	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/rules"
)

// Fields of hashes that expire. A command that writes to a hash deletes all that are due first, and every entry some of those that nobody
// touches, so that the handlers of writes know nothing of them. Reads change nothing: they see a hash through living, which passes over what
// is due.

// expireFields deletes up to so many fields of a hash whose time has come, and the key with the last one. It returns how many.
func (m *Machine) expireFields(db int, slot uint16, e *keyspace.Entry, most int) (n int) {
	key, h := []byte(e.Key()), e.Hash()
	records := deeds{Region{m}}
	hides := records.renewableElsewhere(db, key)
	if hides {
		defer records.unheard()()
	}
	if most >= h.Len() && (m.feed == nil || m.runs.Has(rules.HashExpiresWhole)) && m.allDue(e) {
		n = h.Len() // which may be millions, and needs no time for each
		if hides {
			h.EachTimed(func(field, value []byte, at int64) bool {
				records.did(db, key, converge.FieldLapse(at, field, value))
				return true
			})
		}
		m.ks.Delete(db, slot, key)
		m.modified(db, key)
		m.changed-- // as in expire
		m.Stats.ExpiredFields.Add(int64(n))
		if m.feed != nil {
			m.feed.add(db, []byte("DEL"), key)
		}
		m.notify('h', "hexpired", db, key)
		m.notify('g', "del", db, key)
		return n
	}
	m.ks.Modify(db, slot, e)
	effect := [][]byte{[]byte("HDEL"), key}
	for ; n < most; n++ {
		field, due := h.NextExpired(m.now)
		if !due {
			break
		}
		if m.feed != nil {
			effect = append(effect, append([]byte(nil), field...))
		}
		if hides {
			records.fieldLapses(db, key, h, field)
		}
		h.Delete(field)
	}
	m.modified(db, key)
	m.changed-- // as in expire
	m.Stats.ExpiredFields.Add(int64(n))
	if m.feed != nil {
		m.feed.add(db, effect...)
	}
	m.notify('h', "hexpired", db, key)
	if h.Len() == 0 {
		m.ks.Delete(db, slot, key)
		m.notify('g', "del", db, key)
	}
	return n
}

// allDue reports whether all fields of a hash are due.
func (m *Machine) allDue(e *keyspace.Entry) bool {
	h := e.Hash()
	if h.Volatile() < h.Len() {
		return false
	}
	n, _ := h.CountDue(m.now)
	return n == h.Len()
}

// living is a hash as a read sees it.
type living struct {
	*keyspace.Hash
	c    *ReadCall
	some bool // fields that are there don't count any more

	due    []int // their positions, if looked is true
	looked bool
}

func (c *ReadCall) living(h *keyspace.Hash) living {
	at := h.NextExpiry()
	return living{Hash: h, c: c, some: at != 0 && c.passed(at)}
}

// gone reports whether something that expires at a time is gone for a read, which notes if the answer must wait: see aged and sweep.
func (c *ReadCall) gone(at int64) bool {
	if at == 0 || !c.passed(at) {
		return false
	}
	if at > c.m.now || c.sweep {
		c.aged = true
	}
	return true
}

// noneLeft reports whether all fields are due: the key is gone then.
func (l *living) noneLeft() bool {
	if !l.some || l.Volatile() < l.Hash.Len() {
		return false
	}
	n, last := l.CountDue(l.c.now)
	return n == l.Hash.Len() && l.c.gone(last)
}

// Len returns the number of fields.
func (l *living) Len() int {
	if !l.some {
		return l.Hash.Len()
	}
	n, last := l.CountDue(l.c.now)
	l.c.gone(last)
	return l.Hash.Len() - n
}

// Get returns the value of a field.
func (l *living) Get(field []byte, scratch *listpack.Scratch) (value []byte, ok bool) {
	if l.some && l.c.gone(l.ExpireAt(field)) {
		return nil, false
	}
	return l.Hash.Get(field, scratch)
}

// Has reports whether a field is there.
func (l *living) Has(field []byte) bool {
	return l.Hash.Has(field) && (!l.some || !l.c.gone(l.ExpireAt(field)))
}

// reply replies the value of a field, or null.
func (l *living) reply(field []byte) {
	var scratch listpack.Scratch
	if value, ok := l.Get(field, &scratch); ok {
		l.c.Bulk(value)
	} else {
		l.c.Null()
	}
}

// At returns the field and value at position i of those that are left.
func (l *living) At(i int, scratch *keyspace.HashScratch) (field, value []byte) {
	if l.some && !l.looked {
		l.due, l.looked = l.Due(l.c.now), true
	}
	// The due fields up to there push it back: their number is the first for which as many fields are left in front of the next due one.
	i += sort.Search(len(l.due), func(n int) bool { return l.due[n]-n > i })
	return l.Hash.At(i, scratch)
}

// Each calls fn with every field and value until it returns false.
func (l *living) Each(fn func(field, value []byte) bool) {
	if !l.some {
		l.Hash.Each(fn)
		return
	}
	l.EachTimed(func(field, value []byte, at int64) bool { return l.c.gone(at) || fn(field, value) })
}

// Scan is keyspace.Hash.Scan.
func (l *living) Scan(cursor uint64, count int, fn func(field, value []byte)) uint64 {
	return l.Hash.Scan(cursor, count, func(field, value []byte) {
		if !l.some || !l.c.gone(l.ExpireAt(field)) {
			fn(field, value)
		}
	})
}
