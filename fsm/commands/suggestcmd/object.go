package suggestcmd

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// This file makes the autocompletion dictionaries of FT.SUGADD a value type of the keyspace.
// Snapshots and DUMP store one as items, the tagged strings and numbers of a module value in an RDB
// file. decode gets them in chunks, and a nil chunk at the end. "quorate restore" uses rebuild for
// a dictionary that is too large for RESTORE.

// encodingVersion identifies this layout: the number of entries, and then the string, payload and score
// of each, in their order.
const encodingVersion = 1

const (
	maxText    = 1024
	maxPayload = 64 << 10
)

var objectType = &keyspace.ObjectType{
	Name: "trietype0", ID: rdb.ModuleID("QrSuggest", encodingVersion), Level: int(rules.Search),
	Decode: decode, Rebuild: rebuild, Module: "search",
}

// check returns the reason why an entry cannot be stored, or nil.
func (e *entry) check() error {
	switch {
	case e.text == "" || len(e.text) > maxText:
		return fmt.Errorf("invalid suggestion of %d bytes: it must have 1 to %d", len(e.text), maxText)
	case len(e.payload) > maxPayload:
		return fmt.Errorf("invalid payload of %d bytes: the limit is %d", len(e.payload), maxPayload)
	case math.IsNaN(e.score) || math.IsInf(e.score, 0):
		return errors.New("invalid score")
	}
	return nil
}

func (e *entry) memUsage() int {
	const overhead = 120
	if e.folded != e.text {
		return overhead + len(e.text) + len(e.folded) + len(e.payload)
	}
	return overhead + len(e.text) + len(e.payload)
}

// A dictionary is the keyspace.Object of a key with suggestions. It is never empty.
type dictionary struct {
	root         *node
	count, bytes int
}

// find returns the stored entry with the same text, or nil. d may be nil.
func (d *dictionary) find(e *entry) *entry {
	if d != nil {
		if old := d.root.first(func(other *entry) bool { return other.compare(e) >= 0 }); old != nil && old.text == e.text {
			return old
		}
	}
	return nil
}

func (d *dictionary) account(e *entry, sign int) {
	d.count, d.bytes = d.count+sign, d.bytes+sign*e.memUsage()
}

// Type implements keyspace.Object.
func (d *dictionary) Type() *keyspace.ObjectType { return objectType }

// MemUsage implements keyspace.Object.
func (d *dictionary) MemUsage() int { return d.bytes }

// Clone implements keyspace.Object.
func (d *dictionary) Clone() keyspace.Object { return &dictionary{d.root, d.count, d.bytes} }

// Encode implements keyspace.Object. It yields a chunk for each entry.
func (d *dictionary) Encode(int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		chunk := rdb.AppendUnsignedItem(nil, uint64(d.count))
		d.root.each(func(e *entry) bool {
			chunk = append(rdb.AppendStringHeader(chunk, len(e.text)), e.text...)
			chunk = append(rdb.AppendStringHeader(chunk, len(e.payload)), e.payload...)
			full := rdb.AppendDoubleItem(chunk, e.score)
			chunk = full[:0]
			return yield(full)
		})
	}
}

var errItems = errors.New("the items are not a suggestion dictionary")

// A decoder is a dictionary that is being loaded.
type decoder struct {
	dictionary
	items   rdb.Items
	seen    int
	claimed uint64
	entries []*entry
}

func decode(version int, partial keyspace.Object, chunk []byte) (keyspace.Object, error) {
	if version != encodingVersion {
		return nil, fmt.Errorf("unsupported encoding version %d", version)
	}
	d, _ := partial.(*decoder)
	if d == nil {
		d = new(decoder)
	}
	switch err := d.items.Add(chunk, d.add); {
	case err != nil:
		return nil, err
	case chunk != nil:
		return d, nil
	case d.count == 0 || d.count != len(d.entries) || uint64(d.count) != d.claimed:
		return nil, errItems
	}
	return &dictionary{build(d.entries), d.count, d.bytes}, nil
}

func (d *decoder) add(item rdb.Item) error {
	part := (d.seen - 1) % 3 // -1 for the count.
	switch d.seen++; {
	case part < 0 && item.Tag == rdb.UnsignedItem:
		d.claimed = item.Number
	case part == 0 && item.Tag == rdb.StringItem:
		d.entries = append(d.entries, newEntry(item.Bytes))
	case part == 1 && item.Tag == rdb.StringItem:
		d.entries[d.count].payload = string(item.Bytes)
	case part == 2 && item.Tag == rdb.DoubleItem && (d.count == 0 || d.entries[d.count-1].compare(d.entries[d.count]) < 0):
		e := d.entries[d.count]
		e.score = item.Float
		d.account(e, 1)
		return e.check()
	default:
		return errItems
	}
	return nil
}

func rebuild(key []byte, o keyspace.Object) iter.Seq[[][]byte] {
	return func(yield func([][]byte) bool) {
		o.(*dictionary).root.each(func(e *entry) bool {
			score := strconv.AppendFloat(nil, e.score, 'g', -1, 64)
			return yield([][]byte{[]byte("FT.SUGADD"), key, []byte(e.text), score, []byte("PAYLOAD"), []byte(e.payload)})
		})
	}
}
