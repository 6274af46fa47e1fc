package timeseries

import (
	"bytes"
	"fmt"
	"iter"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// This file encodes time series for snapshots and for transfers between shards. A chunk is a run of
// consecutive samples, which is written as it is stored in memory.
//
// A series is stored as one string for its header, one for each chunk, and the number of chunks.
// See redis.go for the layout that other servers get.

const encodingVersion = 1

// Type is the type of a Series.
var Type = &keyspace.ObjectType{
	Name: "TSDB-TYPE", ID: rdb.ModuleID("QuorateTS", encodingVersion), Level: int(rules.TimeSeries),
	Decode: decode, Rebuild: rebuild, Module: "timeseries",
	Redis: redisCodec{}, RedisID: rdb.ModuleID("TSDB-TYPE", 0),
}

// Of returns the series in an entry, or nil if e is nil or has another type.
func Of(e *keyspace.Entry) *Series {
	if e == nil || e.ObjectType() != Type {
		return nil
	}
	return e.Object().(*Series)
}

// Encode implements keyspace.Object.
func (s *Series) Encode(size int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		item := s.appendHeader(nil)
		out := rdb.AppendStringItem(nil, item)
		for i := range s.chunkCount() {
			if item = s.chunk(i).appendTo(item[:0]); len(out)+len(item) > size {
				if !yield(out) {
					return
				}
				out = out[:0]
			}
			out = rdb.AppendStringItem(out, item)
		}
		yield(rdb.AppendUnsignedItem(out, uint64(s.chunkCount())))
	}
}

// decoder is an incomplete series.
type decoder struct {
	*Series
	items rdb.Items
	buf   []Sample
	done  bool
}

// decode implements keyspace.ObjectType.Decode. It is called with each piece of the encoding and
// its own previous result, and finally with nil data, for which it returns the complete series.
func decode(version int, partial keyspace.Object, data []byte) (keyspace.Object, error) {
	if version != encodingVersion {
		return nil, fmt.Errorf("unknown encoding version %d", version)
	}
	d, ok := partial.(*decoder)
	if !ok {
		d = &decoder{}
	}
	switch err := d.items.Add(data, d.add); {
	case err != nil:
		return nil, err
	case data != nil:
		return d, nil
	case !d.done:
		return nil, errMalformed
	}
	return d.Series, nil
}

func (d *decoder) add(item rdb.Item) (err error) {
	switch {
	case d.done:
	case item.Tag == rdb.StringItem && d.Series == nil:
		d.Series, err = parseHeader(item.Bytes, true)
		return err
	case item.Tag == rdb.StringItem:
		if c := d.parseChunk(item.Bytes); c != nil && d.extend(c) {
			return nil
		}
	case item.Tag == rdb.UnsignedItem && d.Series != nil && item.Number == uint64(d.chunkCount()):
		d.done = true
		return nil
	}
	return errMalformed
}

func (c *chunk) appendTo(dst []byte) []byte {
	dst = wire.AppendNumbers(dst, uint64(c.count), uint64(c.last.Time), math.Float64bits(c.last.Value))
	return append(append(dst, c.pending), c.data...)
}

// parseChunk returns nil unless b is exactly what its samples encode to. The input may come from
// any client, through RESTORE.
func (d *decoder) parseChunk(b []byte) *chunk {
	r := &wire.Reader{Rest: b}
	count := r.Number()
	in := chunk{count: int(count), last: Sample{readTime(r), math.Float64frombits(r.Number())}, raw: d.tail.raw}
	if in.pending = r.Byte(); r.Bad || count == 0 || count > chunkSamples {
		return nil
	}
	in.data = r.Rest
	d.buf = in.samples(d.buf)
	for i, s := range d.buf {
		if s.Time < 0 || i > 0 && s.Time <= d.buf[i-1].Time {
			return nil
		}
	}
	if c := newChunk(d.buf, in.raw); c.pending == in.pending && bytes.Equal(c.data, in.data) {
		return c
	}
	return nil
}

// extend appends a chunk if it starts after the last sample.
func (s *Series) extend(c *chunk) bool {
	if last, exists := s.Last(); exists && c.start <= last.Time {
		return false
	}
	s.seal()
	s.tail = *c
	return true
}
