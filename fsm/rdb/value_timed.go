package rdb

import (
	"encoding/binary"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// This file encodes hashes with expiring fields. Valkey 9.0 and Redis 7.4 introduced incompatible
// formats for them, and older servers have none. Quorate reads all three formats, and uses Valkey's
// between its own nodes. Below, min is the earliest expiry, as 8 bytes.
//
//	Valkey 9.0  type 22  count, (field, value, expiry as 8 bytes or -1 for none)*
//	Redis 7.4   type 24  min, count, (expiry-min+1 as a length or 0 for none, field, value)*
//	Redis 7.4   type 25  min, a listpack of (field, value, expiry or 0 for none)*

// A Form selects the output format for hashes with expiring fields.
type Form uint8

// The formats, by the server that will read them.
const (
	ForValkey    Form = iota // 9.0 and later, and our own nodes
	ForRedis                 // 7.4 and later
	ForOldServer             // fields are written without their expiry
)

// hashForm returns the RDB type for a hash whose earliest field expiry is first, or 0 for none.
func (e *Encoder) hashForm(first int64) byte {
	switch {
	case first == 0 || e.Form == ForOldServer:
		return typeHash
	case e.Form == ForRedis:
		return typeHashMetadata
	}
	return typeHashTimed
}

// firstExpiry writes the earliest expiry, which precedes the fields in typeHashMetadata.
func (e *Encoder) firstExpiry(at int64) {
	e.buf = binary.LittleEndian.AppendUint64(e.buf, uint64(at))
}

// noExpiry marks a field without an expiry in Valkey's format.
const noExpiry = -1

// field writes a hash field for the RDB type form, with its expiry if the type supports that.
func (e *Encoder) field(form byte, field, value []byte, at, first int64) {
	if form == typeHashMetadata {
		after := uint64(0)
		if at != 0 {
			after = uint64(at-first) + 1
		}
		e.length(after)
	}
	e.text(field)
	e.text(value)
	if form == typeHashTimed {
		if at == 0 {
			at = noExpiry
		}
		e.buf = binary.LittleEndian.AppendUint64(e.buf, uint64(at))
	}
}

// takesTimed reports whether the decoder accepts valueType as a hash with expiring fields.
func (d *Decoder) takesTimed(valueType byte) bool {
	switch valueType {
	case typeHashTimed:
		return !d.Untimed && !d.byRedis
	case typeHashMetadata, typeHashListpackEx:
		return !d.Untimed && (d.Lenient || d.Newer)
	}
	return false
}

func (d *Decoder) hashTimed(valueType byte) (keyspace.Value, error) {
	if valueType == typeHashListpackEx {
		return d.hashTriples()
	}
	h, first := keyspace.NewHashTable(0), uint64(0)
	if d.grows != nil {
		h = d.grows.Hash()
	}
	var err error
	if valueType == typeHashMetadata {
		if first, err = d.src.uint64(); err != nil {
			return keyspace.Value{}, err
		}
	}
	limits := d.limits()
	var fieldRoom []byte
	err = d.each(func() error {
		at, err := int64(0), error(nil)
		if valueType == typeHashMetadata {
			if at, err = d.expiryAfter(first); err != nil {
				return err
			}
		}
		field, err := d.bytes(&fieldRoom)
		if err != nil {
			return err
		}
		value, err := d.bytes(&d.room)
		if err != nil {
			return err
		}
		if valueType == typeHashTimed {
			n, err := d.src.uint64()
			if err != nil {
				return err
			}
			if at = int64(n); at < noExpiry {
				return malformed("field %.80q expires at %d", field, at)
			}
			at = max(at, 0)
		}
		if !h.SetExpiring(field, value, at, limits) {
			return malformed("field %.80q twice", field)
		}
		return nil
	})
	return keyspace.NewHashValue(h), err
}

// expiryAfter reads an expiry that is relative to first, the earliest in the hash.
func (d *Decoder) expiryAfter(first uint64) (int64, error) {
	n, err := d.src.count()
	if err != nil || n == 0 {
		return 0, err
	}
	if first > math.MaxInt64 || n-1 > math.MaxInt64-first {
		return 0, malformed("a field expires %d ms after %d", n-1, first)
	}
	return int64(first + n - 1), nil
}

// hashTriples reads type 25, the listpack format. If no field expires, the result is an ordinary
// hash.
func (d *Decoder) hashTriples() (keyspace.Value, error) {
	if _, err := d.src.uint64(); err != nil {
		return keyspace.Value{}, err
	}
	b, err := d.blob()
	if err != nil {
		return keyspace.Value{}, err
	}
	if err := listpack.Valid(b); err != nil {
		return keyspace.Value{}, sound(err)
	}
	h, limits := &keyspace.Hash{}, d.limits()
	var ofField, ofValue, ofTime listpack.Scratch
	lp := listpack.LP(b)
	if lp.Len()%3 != 0 {
		return keyspace.Value{}, malformed("%d elements in a hash of fields, values and times", lp.Len())
	}
	for p := lp.First(); p >= 0; p = lp.Next(p) {
		field := lp.Get(p, &ofField)
		p = lp.Next(p)
		value := lp.Get(p, &ofValue)
		p = lp.Next(p)
		at, ok := keyspace.ParseInt(lp.Get(p, &ofTime))
		if !ok || at < 0 {
			return keyspace.Value{}, malformed("field %.80q expires at %.80q", field, lp.Get(p, &ofTime))
		}
		if !h.SetExpiring(field, value, at, limits) {
			return keyspace.Value{}, malformed("field %.80q twice", field)
		}
	}
	if h.Len() == 0 {
		return keyspace.Value{}, ErrEmptyKey
	}
	return keyspace.NewHashValue(h), nil
}
