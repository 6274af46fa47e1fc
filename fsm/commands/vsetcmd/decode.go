package vsetcmd

// This file decodes a vector set (VADD, VSIM) from an RDB file or DUMP payload. The HNSW graph for
// similarity search, whose parameters are M and EF, is not loaded but built again.
//
// One decoder reads two layouts. That of Redis was established from the DUMP payloads of 8.8:
//
//	          Quorate                          Redis
//	header    dim, count, M<<8|quantization,   dim, count, M<<8|quantization,
//	          EF, input dim                    flags, [input dim, matrix]
//	element   name, attributes, vector,        name, [attributes], vector,
//	          scale                            n, n-1 numbers for the graph, scale
//
// We cannot write Redis's layout, because it requires the graph, which differs between replicas.

import (
	"errors"
	"fmt"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/vector/vectorset"
)

// redisVersion and ownVersion are far apart, because Decode is not told the module ID.
const redisVersion, ownVersion = 0, 512

// hasProjection and hasAttributes are the flags of Redis's header.
const hasProjection, hasAttributes = 1, 2

var errMalformed = errors.New("malformed vector set")

// A field names the item that the decoder expects.
type field uint8

const (
	dimField field = iota
	countField
	formatField
	efField
	flagsField
	inputDimField
	matrixField
	nameField
	attributesField
	vectorField
	graphSizeField
	scaleField
)

// A decoder is an incomplete set. Embedding the set makes it a keyspace.Object.
type decoder struct {
	set
	items    rdb.Items
	redis    bool
	next     field
	count    int
	flags    int
	elements []*vectorset.Element

	// The incomplete element.
	name, attributes string
	vector           []byte
	graphItems       uint64 // Still to be skipped.
}

func decode(version int, partial keyspace.Object, chunk []byte) (keyspace.Object, error) {
	if version != ownVersion && version != redisVersion {
		return nil, fmt.Errorf("unknown encoding version %d", version)
	}
	d, ok := partial.(*decoder)
	if !ok {
		d = &decoder{redis: version == redisVersion, flags: hasAttributes}
	}
	switch err := d.items.Add(chunk, d.add); {
	case err != nil:
		return nil, err
	case chunk != nil:
		return d, nil
	case d.next != nameField || len(d.elements) != d.count:
		return nil, errMalformed
	}
	elements, ok := vectorset.Of(d.Space(), d.elements)
	if !ok {
		return nil, errors.New("duplicate element in a vector set")
	}
	elements.Track(vectorset.Key{DB: -1}) // Start linking now. The first command supplies the key.
	return &set{elements, d.settings}, nil
}

func (d *decoder) add(item rdb.Item) (err error) {
	want := rdb.UnsignedItem
	if d.next >= matrixField && d.next <= vectorField {
		want = rdb.StringItem
	}
	switch {
	case item.Tag != want:
		return errMalformed
	case d.graphItems > 0:
		d.graphItems--
		return nil
	case d.next < nameField:
		err = d.addToHeader(item)
	default:
		err = d.addToElement(item)
	}
	if err != nil {
		return err
	}
	return d.advance()
}

// advance moves to the next field, and validates the header once it is complete.
func (d *decoder) advance() error {
	for d.next++; !d.has(d.next); {
		d.next++
	}
	if d.next > scaleField {
		d.next = nameField
	} else if d.next == nameField {
		if !d.valid() || d.count == 0 || d.flags > hasProjection|hasAttributes {
			return errMalformed
		}
		d.set = *newSet(d.settings)
	}
	return nil
}

func (d *decoder) has(f field) bool {
	switch f {
	case efField:
		return !d.redis
	case flagsField, graphSizeField:
		return d.redis
	case inputDimField:
		return !d.redis || d.flags&hasProjection != 0
	case matrixField:
		return d.flags&hasProjection != 0
	case attributesField:
		return d.flags&hasAttributes != 0
	default:
		return true
	}
}

func (d *decoder) addToHeader(item rdb.Item) error {
	switch n := int(min(item.Number, math.MaxInt32)); d.next {
	case dimField:
		d.dim = n
	case countField:
		d.count = n
	case formatField:
		d.quantization, d.m = quantization(n), n>>8
	case efField:
		d.ef = n
	case flagsField:
		d.flags, d.ef = n, defaultBuildEF
	case inputDimField:
		d.inputDim = n
	default:
		if !d.valid() || !isProjection(item.Bytes, d.inputDim, d.dim) {
			return errors.New("the vector set has an unknown REDUCE matrix: add the original vectors with VADD")
		}
	}
	return nil
}

func (d *decoder) addToElement(item rdb.Item) error {
	switch d.next {
	case nameField:
		d.name = string(item.Bytes)
	case attributesField:
		d.attributes = string(item.Bytes)
	case vectorField:
		d.vector = append(d.vector[:0], item.Bytes...)
	case graphSizeField:
		if item.Number == 0 {
			return errMalformed
		}
		d.graphItems = item.Number - 1
	default:
		e, ok := d.restore(d.vector, item.Number)
		if !ok {
			return fmt.Errorf("element %.64q has a malformed or non-finite vector: remove it with VREM", d.name)
		}
		e.Name, e.Attributes = d.name, d.attributes
		d.elements = append(d.elements, &e)
	}
	return nil
}
