package jsoncmd

import (
	"unicode/utf8"

	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file reads JSON documents in RedisJSON's older encoding, so that RDB files and DUMP payloads
// that use it can be loaded. Quorate itself writes documents as text.

// Version 0 of the encoding lists a document's nodes in preorder. Each has an item with its type and,
// unless it is null, one with its value or its number of children. The decoder converts the nodes to
// text instead of building values, so that jsondoc.Parse makes all checks of the structure.
const (
	nullNode = 1 << iota
	stringNode
	floatNode
	intNode
	boolNode
	objectNode
	arrayNode
	nameNode // Precedes the value of each member of an object.
)

type treeDecoder struct {
	text []byte
	node uint64 // The type of the node whose second item comes next, or 0.
	open []openContainer
}

type openContainer struct {
	left    uint64
	closing byte
}

// add consumes an item. It returns the document once that is complete.
func (d *treeDecoder) add(item rdb.Item) (none jsondoc.Value, err error) {
	node, integer := d.node, item.Tag == rdb.UnsignedItem || item.Tag == rdb.SignedItem
	text := item.Tag == rdb.StringItem && utf8.Valid(item.Bytes)
	switch d.node = 0; {
	case len(d.text)+len(item.Bytes) > jsondoc.MaxSize:
		return none, jsondoc.ErrSize
	case len(d.open) > jsondoc.MaxDepth:
		return none, jsondoc.ErrDepth
	case node == 0 && integer && item.Number == nullNode:
		return d.complete(jsondoc.NewNull())
	case node == 0 && integer && item.Number != 0:
		d.node = item.Number
	case node == nameNode && text:
		d.text = append(append(d.text, jsondoc.KeyOf(string(item.Bytes))...), ':')
	case node == stringNode && text:
		return d.complete(jsondoc.NewString(string(item.Bytes)))
	case node == boolNode && text:
		return d.complete(jsondoc.NewBool(string(item.Bytes) == "1"))
	case node == intNode && integer:
		return d.complete(jsondoc.NewInt(int64(item.Number)))
	case node == floatNode && item.Tag == rdb.DoubleItem:
		return d.complete(jsondoc.NewFloat(item.Float))
	case node == objectNode && integer:
		return d.begin(jsondoc.Empty(jsondoc.Object), item.Number)
	case node == arrayNode && integer:
		return d.begin(jsondoc.Empty(jsondoc.Array), item.Number)
	default:
		return none, errItems
	}
	return none, nil
}

func (d *treeDecoder) begin(empty jsondoc.Value, children uint64) (jsondoc.Value, error) {
	if children == 0 {
		return d.complete(empty)
	}
	brackets := empty.String()
	d.text, d.open = append(d.text, brackets[0]), append(d.open, openContainer{children, brackets[1]})
	return jsondoc.Value{}, nil
}

// complete appends a value, and closes the containers that end with it.
func (d *treeDecoder) complete(v jsondoc.Value) (jsondoc.Value, error) {
	if !v.Exists() {
		return v, errItems
	}
	for d.text = v.AppendText(d.text); len(d.open) > 0; d.open = d.open[:len(d.open)-1] {
		last := &d.open[len(d.open)-1]
		if last.left--; last.left > 0 {
			d.text = append(d.text, ',')
			return jsondoc.Value{}, nil
		}
		d.text = append(d.text, last.closing)
	}
	return jsondoc.Parse(d.text)
}
