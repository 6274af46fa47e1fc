package sketchcmd

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"iter"
	"math"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/fsm/keyspace"
)

// A chunk of SCANDUMP is chunkMagic, a checksum, and the header or a block of the body (stream.go).
// The header has the iterator 1, and a block has 1 plus the offset of its end. The checksum also
// covers the iterator and the type's ID, which includes the version of the encoding.

const (
	chunkMagic     = "QUORATE:"
	chunkPrefix    = len(chunkMagic) + crc32.Size
	chunkBytes     = 1 << 20
	headerIterator = 1

	errIterator = "ERR Second argument must be numeric"
)

var (
	errForeignChunk = errors.New("the chunk was not written by Quorate; chunks from Redis cannot be loaded, " +
		"so create the value again and add the original items")
	errChecksum = errors.New("received bad data: the chunk is damaged, or belongs to another type or iterator")
	errOrder    = errors.New("the chunk does not continue this value; load all chunks in order, starting with the first")
)

func (k *kind) checksum(iterator int64, data []byte) uint32 {
	context := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, k.typ.ID), uint64(iterator))
	return crc32.Update(crc32.ChecksumIEEE(context), crc32.IEEETable, data)
}

func (k *kind) seal(iterator int64, data []byte) []byte {
	return append(binary.LittleEndian.AppendUint32([]byte(chunkMagic), k.checksum(iterator, data)), data...)
}

func (k *kind) unseal(iterator int64, chunk []byte) ([]byte, error) {
	if !bytes.HasPrefix(chunk, []byte(chunkMagic)) {
		return nil, errForeignChunk
	}
	if len(chunk) <= chunkPrefix ||
		binary.LittleEndian.Uint32(chunk[len(chunkMagic):]) != k.checksum(iterator, chunk[chunkPrefix:]) {
		return nil, errChecksum
	}
	return chunk[chunkPrefix:], nil
}

// scanDump implements SCANDUMP. replyEnd writes what replaces the data after the last chunk.
func (k *kind) scanDump(c *call.ReadCall, content sketch.Sketch, replyEnd func()) {
	p := newParser(c.Args)
	iterator := p.integer(0, math.MaxInt64, errIterator, call.ErrRange)
	if p.failed(&c.Request) {
		return
	}
	s := streamOf(content)
	next, data := int64(headerIterator), s.header
	if iterator > 0 {
		data = s.block(iterator-headerIterator, chunkBytes)
		next = iterator + int64(len(data))
	}
	if c.Array(2); data == nil {
		c.Int(0)
		replyEnd()
		return
	}
	c.Int(next)
	c.Bulk(k.seal(next, data))
}

// loadChunk implements LOADCHUNK.
func (k *kind) loadChunk(c *call.WriteCall) {
	p := newParser(c.Args)
	iterator := p.integer(headerIterator, math.MaxInt64, errIterator, call.ErrRange)
	if p.failed(&c.Request) {
		return
	}
	data, err := k.unseal(iterator, c.Args[3])
	if failed(c, err) {
		return
	}
	s, ok := modify[sketch.Sketch](c, k, iterator != headerIterator)
	if !ok {
		return
	}
	if iterator == headerIterator {
		s, err = loadHeader(c, data)
	} else {
		s, err = k.loadBlock(s, iterator-headerIterator-int64(len(data)), data)
	}
	if !failed(c, err) {
		k.store(c, s)
		changed(c, strings.ToLower(k.prefix)+"loadchunk")
		c.OK()
	}
}

// loadHeader refuses a value at once if it will not fit into memory.
func loadHeader(c *call.WriteCall, header []byte) (sketch.Sketch, error) {
	p, err := newPartial(header)
	if err != nil {
		return nil, err
	}
	return p, (&budget{c: c}).Reserve(p.total)
}

// loadBlock returns s with the block added, and does not change s. It accepts a repeated block.
func (k *kind) loadBlock(s sketch.Sketch, offset int64, block []byte) (sketch.Sketch, error) {
	s = s.Clone()
	if p, ok := s.(*partial); ok && offset == p.loaded {
		if err := p.add(block); err != nil {
			return nil, err
		}
		return p.result(k)
	}
	if offset < 0 || !bytes.Equal(streamOf(s).block(offset, int64(len(block))), block) {
		return nil, errOrder
	}
	return s, nil
}

// rebuild implements keyspace.ObjectType.Rebuild.
func (k *kind) rebuild(key []byte, o keyspace.Object) iter.Seq[[][]byte] {
	return func(yield func([][]byte) bool) {
		s, iterator := streamOf(o.(*object).content), int64(headerIterator)
		send := func(data []byte) bool {
			return yield([][]byte{[]byte(k.prefix + "LOADCHUNK"), key, strconv.AppendInt(nil, iterator, 10), k.seal(iterator, data)})
		}
		if !send(s.header) {
			return
		}
		for block := range s.blocks(0, chunkBytes) {
			if iterator += int64(len(block)); !send(block) {
				return
			}
		}
	}
}
