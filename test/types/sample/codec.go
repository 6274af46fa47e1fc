package sample

import (
	"errors"
	"fmt"
	"iter"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// encodingVersion identifies this layout: the number of elements, and then a string for each.
const encodingVersion = 1

// Encode implements keyspace.Object.
func (a *array) Encode(size int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		chunk := rdb.AppendUnsignedItem(nil, uint64(a.len))
		for i := range a.len {
			if len(chunk) >= size {
				if !yield(chunk) {
					return
				}
				chunk = chunk[:0]
			}
			element := a.at(i)
			chunk = append(rdb.AppendStringHeader(chunk, len(element)), element...)
		}
		yield(chunk)
	}
}

// decoder is an incomplete array. Embedding the array makes it a keyspace.Object.
type decoder struct {
	*array
	items rdb.Items
	count uint64 // The number of elements that the input claims. Never allocate by such a number.
}

// decode implements keyspace.ObjectType.Decode.
func (f *family) decode(version int, partial keyspace.Object, chunk []byte) (keyspace.Object, error) {
	if version != encodingVersion {
		return nil, fmt.Errorf("unknown encoding version %d", version)
	}
	d, ok := partial.(*decoder)
	if !ok {
		d = &decoder{array: &array{typ: f.typ}}
	}
	switch err := d.items.Add(chunk, d.add); {
	case err != nil:
		return nil, err
	case chunk != nil:
		return d, nil
	case d.len == 0 || uint64(d.len) != d.count:
		return nil, errors.New("elements are missing")
	}
	return d.array, nil
}

func (d *decoder) add(item rdb.Item) error {
	switch {
	case d.count == 0 && item.Tag == rdb.UnsignedItem && item.Number > 0:
		d.count = item.Number
	case uint64(d.len) < d.count && item.Tag == rdb.StringItem:
		d.set(d.len, item.Bytes)
	default:
		return fmt.Errorf("unexpected item of type %d", item.Tag)
	}
	return nil
}

// rebuildBytes is the approximate size of the commands of rebuild. Each becomes one log entry.
const rebuildBytes = 256 << 10

// rebuild implements keyspace.ObjectType.Rebuild. It uses SET, because PUSH is not safe to repeat.
func (f *family) rebuild(key []byte, o keyspace.Object) iter.Seq[[][]byte] {
	return func(yield func([][]byte) bool) {
		a := o.(*array)
		for i := 0; i < a.len; {
			args := [][]byte{[]byte(f.prefix + ".SET"), key, []byte(strconv.Itoa(i))}
			for size := 0; i < a.len && size < rebuildBytes; i++ {
				args = append(args, []byte(a.at(i)))
				size += elementCost + len(a.at(i))
			}
			if !yield(args) {
				return
			}
		}
	}
}
