package sketchcmd

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file encodes and decodes sketches (probabilistic values such as Bloom filters) for snapshots
// and other RDB data. The header holds a sketch's parameters, and the body holds its arrays.

// encodingVersion identifies this layout: a string with the header, a string for each block of the
// body, and the total size of the blocks. A single string for the body would make the decoder hold
// the value twice.
const encodingVersion = 1

const blockBytes = 32 << 10

// Encode implements keyspace.Object.
func (o *object) Encode(size int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		s := streamOf(o.content)
		buf := rdb.AppendStringItem(nil, s.header)
		if !yield(buf) {
			return
		}
		for block := range s.blocks(0, blockBytes) {
			buf = rdb.AppendStringItem(buf[:0], block)
			for chunk := range slices.Chunk(buf, max(size, 1)) {
				if !yield(chunk) {
					return
				}
			}
		}
		yield(rdb.AppendUnsignedItem(buf[:0], uint64(s.size)))
	}
}

// decoder is an incomplete object. The embedded field only makes it a keyspace.Object.
type decoder struct {
	keyspace.Object
	items rdb.Items
	value *partial
	ended bool
}

// decode implements keyspace.ObjectType.Decode.
func (k *kind) decode(version int, state keyspace.Object, chunk []byte) (keyspace.Object, error) {
	if version != encodingVersion {
		return nil, fmt.Errorf("unknown encoding version %d", version)
	}
	d, ok := state.(*decoder)
	if !ok {
		d = &decoder{}
	}
	switch err := d.items.Add(chunk, d.add); {
	case err != nil:
		return nil, err
	case chunk != nil:
		return d, nil
	case !d.ended:
		return nil, errors.New("the value is truncated")
	}
	s, err := d.value.result(k)
	if err != nil {
		return nil, err
	}
	return &object{k.typ, s}, nil
}

func (d *decoder) add(item rdb.Item) (err error) {
	switch {
	case d.ended:
		err = errors.New("an item follows the end of the value")
	case item.Tag == rdb.StringItem && d.value == nil:
		d.value, err = newPartial(item.Bytes)
	case item.Tag == rdb.StringItem:
		err = d.value.add(item.Bytes)
	case item.Tag == rdb.UnsignedItem && d.value != nil && item.Number == uint64(d.value.loaded):
		d.ended = true
	default:
		err = fmt.Errorf("unexpected item of type %d", item.Tag)
	}
	return err
}
