package rdb

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
)

// A large object moves between shards in parts. Each part has the module ID, a string with the next
// bytes of the items, and a 1 if more parts follow or else a 0.
//
// Until the last part arrives, the half-built object belongs to the replicated state, so snapshots
// must be able to store it. Each type could encode its own half-built objects, but that is hard to get
// right and seldom exercised. Instead, the state is the bytes received so far. They are also decoded
// as they arrive, so that the last part does not stall the shard. The price is that the receiver holds
// this one value twice during the transfer.

// nextOfObject is Parts.Next for an object. e already holds the part's type.
func (p *Parts) nextOfObject(e *Encoder, size int) (more bool) {
	p.pieces.object = ownEncoding(p.pieces.value.Object())
	e.length(p.pieces.object.id)
	e.buf = append(e.buf, len32, 0, 0, 0, 0)
	start := len(e.buf)
	more = p.pieces.writeItems(e, start+max(size, 1))
	binary.BigEndian.PutUint32(e.buf[start-4:], uint32(len(e.buf)-start))
	if more {
		e.length(1)
	} else {
		e.length(0)
	}
	return more
}

// growObject reads a part into the incoming object at v. The last part replaces it with the result.
func (d *Decoder) growObject(v *keyspace.Value) error {
	id, err := d.src.count()
	if err != nil {
		return err
	}
	chunk, err := d.blob()
	if err != nil {
		return err
	}
	more, err := d.src.count()
	if err != nil {
		return err
	}
	typ := keyspace.ObjectTypeByID(id)
	if typ == nil {
		return d.unknownModule(id)
	}
	in, ok := v.Object().(*incoming)
	if !ok || len(in.chunks) > 0 && in.id != id {
		return malformed("a part of type %s for another value", typ.Name)
	}

	// The builder is dropped after an error, so that it always matches the chunks.
	b, pending := in.builder, [][]byte{chunk}
	if in.builder = nil; b == nil {
		b, pending = &objectBuilder{typ: typ, id: id}, slices.Concat(in.chunks, pending)
	}
	for _, items := range pending {
		if err := b.add(items); err != nil {
			return err
		}
	}
	if more != 0 {
		in.id, in.builder = id, b
		in.keep(chunk)
		return nil
	}
	whole, err := b.finish()
	if err == nil {
		v.SetObject(whole.Object())
	}
	return err
}

// incoming is an object of which only some parts have arrived. Clients never see one.
type incoming struct {
	id     uint64
	chunks [][]byte
	size   int

	builder *objectBuilder // Has decoded all chunks. It is nil in a clone and after a restart.
	items   Items          // Used while the object itself is read from a snapshot.
}

// incomingType is stored as the ID of the real type, followed by one string for each part.
var incomingType = &keyspace.ObjectType{Name: "incoming", ID: ModuleID("quor-part", 0), Decode: decodeIncoming}

func decodeIncoming(_ int, partial keyspace.Object, chunk []byte) (keyspace.Object, error) {
	in, ok := partial.(*incoming)
	if !ok {
		in = &incoming{}
	}
	return in, in.items.Add(chunk, func(item Item) error {
		if item.Tag == StringItem {
			in.keep(bytes.Clone(item.Bytes))
		} else {
			in.id = item.Number
		}
		return nil
	})
}

func (in *incoming) keep(chunk []byte) {
	in.chunks, in.size = append(in.chunks, chunk), in.size+len(chunk)
}

func (in *incoming) Type() *keyspace.ObjectType { return incomingType }

// MemUsage counts the chunks, and as much again for the half-built object.
func (in *incoming) MemUsage() int { return 2 * in.size }

func (in *incoming) Clone() keyspace.Object {
	return &incoming{id: in.id, chunks: slices.Clip(in.chunks), size: in.size}
}

func (in *incoming) Encode(int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		more := yield(AppendUnsignedItem(nil, in.id))
		for _, chunk := range in.chunks {
			more = more && yield(AppendStringHeader(nil, len(chunk))) && yield(chunk)
		}
	}
}
