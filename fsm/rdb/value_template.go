package rdb

import (
	"bytes"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// Since Redis 8.10, hashes can share their field names through a numbered template. An RDB file
// defines each template once, whereas a DUMP payload has the names inline. This file decodes both
// into ordinary hashes.
//
//	opcode 242   number, count, (field)*                           a template, before the keys
//	type 30      a listpack of the number and the values
//	type 32      number, (value)*
//	type 29      names, a listpack of the number and the values    in DUMP payloads
//	type 31      names, (value)*                                   in DUMP payloads
//	names        0, a listpack of the fields; or 1, count, (field)*

// template reads the definition of a template.
func (d *Decoder) template() error {
	var number uint64
	if err := d.counts(&number); err != nil {
		return err
	}
	if _, twice := d.templates[number]; twice {
		return malformed("template %d of hashes twice", number)
	}
	var names [][]byte
	err := d.each(func() error {
		name, err := d.blob()
		names = append(names, name)
		return err
	})
	if d.templates == nil {
		d.templates = map[uint64][][]byte{}
	}
	d.templates[number] = names
	return err
}

// namesOf returns the names of a template.
func (d *Decoder) namesOf(number uint64) ([][]byte, error) {
	names, known := d.templates[number]
	if !known {
		return nil, malformed("a hash of template %d, which isn't there", number)
	}
	return names, nil
}

// inlineNames reads the field names in a DUMP payload.
func (d *Decoder) inlineNames() (names [][]byte, err error) {
	const packed, single = 0, 1
	var form uint64
	if err := d.counts(&form); err != nil {
		return nil, err
	}
	switch form {
	case packed:
		lp, err := d.packedElements()
		if err != nil {
			return nil, err
		}
		for p := lp.First(); p >= 0; p = lp.Next(p) {
			names = append(names, bytes.Clone(lp.Get(p, new(listpack.Scratch))))
		}
	case single:
		if err := d.each(func() error {
			name, err := d.blob()
			names = append(names, name)
			return err
		}); err != nil {
			return nil, err
		}
	default:
		return nil, malformed("names of fields in the form %d", form)
	}
	if len(names) == 0 {
		return nil, ErrEmptyKey
	}
	return names, nil
}

// hashOf builds a hash, calling value once for each field name.
func (d *Decoder) hashOf(names [][]byte, value func() ([]byte, error)) (keyspace.Value, error) {
	h, limits := &keyspace.Hash{}, d.limits()
	for _, name := range names {
		b, err := value()
		if err != nil {
			return keyspace.Value{}, err
		}
		if !h.Set(name, b, limits) {
			return keyspace.Value{}, malformed("field %.80q twice", name)
		}
	}
	return keyspace.NewHashValue(h), nil
}

// hashOfTemplate reads a hash whose values are separate strings. If inline is set, the field names
// precede them instead of a template number.
func (d *Decoder) hashOfTemplate(inline bool) (keyspace.Value, error) {
	var number uint64
	var names [][]byte
	var err error
	if inline {
		names, err = d.inlineNames()
	} else if err = d.counts(&number); err == nil {
		names, err = d.namesOf(number)
	}
	if err != nil {
		return keyspace.Value{}, err
	}
	return d.hashOf(names, func() ([]byte, error) { return d.bytes(&d.room) })
}

// hashOfTemplatePacked is hashOfTemplate for values in a listpack.
func (d *Decoder) hashOfTemplatePacked(inline bool) (keyspace.Value, error) {
	var names [][]byte
	var err error
	if inline {
		if names, err = d.inlineNames(); err != nil {
			return keyspace.Value{}, err
		}
	}
	lp, err := d.packedElements()
	if err != nil {
		return keyspace.Value{}, err
	}
	p, scratch := lp.First(), listpack.Scratch{}
	if p < 0 {
		return keyspace.Value{}, malformed("a hash without the number of its template")
	}
	number, ok := keyspace.ParseInt(lp.Get(p, &scratch))
	if !ok || number < 0 {
		return keyspace.Value{}, malformed("a hash of template %.20q", lp.Get(p, &scratch))
	}
	if !inline {
		if names, err = d.namesOf(uint64(number)); err != nil {
			return keyspace.Value{}, err
		}
	}
	if lp.Len() != 1+len(names) {
		return keyspace.Value{}, malformed("%d elements in a hash of %d fields", lp.Len(), len(names))
	}
	return d.hashOf(names, func() ([]byte, error) {
		p = lp.Next(p)
		return lp.Get(p, &scratch), nil
	})
}

// packedElements reads a listpack.
func (d *Decoder) packedElements() (listpack.LP, error) {
	b, err := d.blob()
	if err != nil {
		return nil, err
	}
	if err := listpack.Valid(b); err != nil {
		return nil, sound(err)
	}
	return listpack.LP(b), nil
}
