package jsoncmd

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"unsafe"

	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// This file makes JSON documents a value type of the keyspace, and encodes them for snapshots, DUMP
// and RESTORE. The encoding is that of Redis's JSON module, so values can move between the two
// servers. It consists of items, the tagged strings and numbers of a module value in an RDB file.
// decode gets them in chunks that may end anywhere, and a nil chunk at the end.

const (
	typeName    = "ReJSON-RL"
	treeVersion = 0 // See decode_tree.go.
	textVersion = 3 // One string item with the JSON text.
)

var objectType = &keyspace.ObjectType{
	Name: typeName, ID: rdb.ModuleID(typeName, textVersion), Level: int(rules.JSON),
	Merges: true, Decode: decode, Rebuild: rebuild, Module: "ReJSON", Portable: true,
}

// A document is the keyspace.Object of a JSON key.
type document struct{ root jsondoc.Value }

// Root implements jsondoc.Holder. A nil document, which is a missing key, has the zero Value.
func (d *document) Root() jsondoc.Value {
	if d == nil {
		return jsondoc.Value{}
	}
	return d.root
}

// Type implements keyspace.Object.
func (d *document) Type() *keyspace.ObjectType { return objectType }

// Clone implements keyspace.Object.
func (d *document) Clone() keyspace.Object { return &document{d.root} }

// MemUsage implements keyspace.Object.
func (d *document) MemUsage() int { return memUsage(d.root) }

// memUsage estimates from the text alone, because the number of nodes differs between replicas.
func memUsage(v jsondoc.Value) int {
	const header = 40
	if v.Size() > jsondoc.FlatSize {
		return header + v.Size() + v.Size()/6
	}
	return header + v.Size() + v.Size()/16
}

// Encode implements keyspace.Object. It yields the document's own memory, because copies would leave as
// much garbage after a snapshot as there is text.
func (d *document) Encode(size int) iter.Seq[[]byte] {
	root := d.root
	return func(yield func([]byte) bool) {
		if !yield(rdb.AppendStringHeader(nil, root.Size())) {
			return
		}
		for piece := range root.Pieces() {
			for chunk := range slices.Chunk(unsafe.Slice(unsafe.StringData(piece), len(piece)), max(size, 1)) {
				if !yield(chunk) {
					return
				}
			}
		}
	}
}

var errItems = errors.New("the items are not a JSON document")

// A decoder is a document that is being loaded.
type decoder struct {
	document
	items rdb.Items
	tree  treeDecoder

	stream  *jsondoc.Stream // Replaces items for a text above streamedSize.
	missing int             // The bytes of that text which are still to come.
}

const streamedSize = 1 << 20

// continueStream is decode for such a text.
func (d *decoder) continueStream(chunk []byte) (keyspace.Object, error) {
	if d.missing -= len(chunk); d.missing < 0 || chunk == nil && d.missing > 0 {
		return nil, errItems
	}
	if chunk != nil {
		return d, d.stream.Add(chunk)
	}
	root, err := d.stream.Value()
	return &document{root}, err
}

func decode(version int, partial keyspace.Object, chunk []byte) (keyspace.Object, error) {
	if version != textVersion && version != treeVersion {
		return nil, fmt.Errorf("unsupported encoding version %d", version)
	}
	d, _ := partial.(*decoder)
	if d == nil {
		d = new(decoder)
		if n, rest := rdb.CutLongString(chunk); version == textVersion && n > streamedSize {
			d.stream, d.missing, chunk = jsondoc.NewStream(n), n, rest
		}
	}
	if d.stream != nil {
		return d.continueStream(chunk)
	}
	err := d.items.Add(chunk, func(item rdb.Item) (err error) {
		switch {
		case d.root.Exists(), version == textVersion && item.Tag != rdb.StringItem:
			return errItems
		case version == textVersion:
			d.root, err = jsondoc.Parse(item.Bytes)
		default:
			d.root, err = d.tree.add(item)
		}
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case chunk != nil:
		return d, nil
	case !d.root.Exists():
		return nil, errItems
	}
	return &document{d.root}, nil
}
