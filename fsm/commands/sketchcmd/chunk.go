package sketchcmd

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// This file implements SCANDUMP and LOADCHUNK, which copy a sketch (a probabilistic value such as a
// Bloom filter) in chunks. "quorate restore" also uses LOADCHUNK for values too large for RESTORE.
//
// A chunk of SCANDUMP is chunkMagic, a checksum, and the header or a block of the body (stream.go).
// The header has the iterator 1, and a block has 1 plus the offset of its end. The checksum also
// covers the iterator and the type's ID, which includes the version of the encoding.
//
// A filter with Redis's hash has Redis's chunks instead. They have the same iterators, but another
// header and no prefix, and a block never spans two layers.

const (
	chunkMagic     = "QUORATE:"
	chunkPrefix    = len(chunkMagic) + crc32.Size
	chunkBytes     = 1 << 20
	rebuildBytes   = 512 << 10 // With its prefix, a chunk must fit the lowest proto-max-bulk-len.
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

func isSealed(chunk []byte) bool { return bytes.HasPrefix(chunk, []byte(chunkMagic)) }

func (k *kind) unseal(iterator int64, chunk []byte) ([]byte, error) {
	if !isSealed(chunk) {
		return nil, errForeignChunk
	}
	if len(chunk) <= chunkPrefix ||
		binary.LittleEndian.Uint32(chunk[len(chunkMagic):]) != k.checksum(iterator, chunk[chunkPrefix:]) {
		return nil, errChecksum
	}
	return chunk[chunkPrefix:], nil
}

// chunks yields the iterators and chunks that follow an iterator. Blocks have up to size bytes.
func (k *kind) chunks(content sketch.Sketch, after, size int64) iter.Seq2[int64, []byte] {
	s := streamOf(content)
	header, runs, seal := s.header, []stream{s}, k.seal
	if f, ok := content.(interface{ RedisHeader() []byte }); ok && sketch.HasRedisHash(content) {
		header, runs = f.RedisHeader(), nil
		seal = func(_ int64, data []byte) []byte { return bytes.Clone(data) }
		for _, layer := range s.sections {
			runs = append(runs, stream{sections: []sketch.Section{layer}, size: layer.Len()})
		}
	}
	return func(yield func(int64, []byte) bool) {
		if after == 0 && !yield(headerIterator, seal(headerIterator, header)) {
			return
		}
		at, end := max(after, headerIterator), int64(headerIterator)
		for _, run := range runs {
			start := end
			if end += run.size; at >= end {
				continue
			}
			for block := range run.blocks(at-start, size) {
				if at += int64(len(block)); !yield(at, seal(at, block)) {
					return
				}
			}
		}
	}
}

// scanDump implements SCANDUMP. replyEnd writes what replaces the data after the last chunk.
func (k *kind) scanDump(c *call.ReadCall, content sketch.Sketch, replyEnd func()) {
	p := newParser(c.Args)
	iterator := p.integer(0, math.MaxInt64, errIterator, call.ErrRange)
	if p.failed(&c.Request) {
		return
	}
	c.Array(2)
	for next, chunk := range k.chunks(content, iterator, chunkBytes) {
		c.Int(next)
		c.Bulk(chunk)
		return
	}
	c.Int(0)
	replyEnd()
}

// loadChunk implements LOADCHUNK.
func (k *kind) loadChunk(c *call.WriteCall) {
	p, lowest, modules := newParser(c.Args), int64(headerIterator), c.Rules().Has(rules.RedisModules)
	if modules && isSealed(c.Args[3]) {
		lowest = emptyIterator
	}
	iterator := p.integer(lowest, math.MaxInt64, errIterator, call.ErrRange)
	if p.failed(&c.Request) {
		return
	}
	unwrap, fromRedis := k.unseal, modules && k.redisHeader != nil && !isSealed(c.Args[3])
	if fromRedis {
		unwrap = k.convertChunk
	}
	data, err := unwrap(iterator, c.Args[3])
	if failed(c, err) {
		return
	}
	s, ok := modify[sketch.Sketch](c, k, iterator > headerIterator)
	switch {
	case !ok:
		return
	case iterator <= headerIterator:
		s, err = k.loadHeader(c, iterator, data)
	case fromRedis && !sketch.Marked(s.Image().Fields):
		err = errOrder
	default:
		s, err = k.loadBlock(s, iterator-headerIterator-int64(len(data)), data)
	}
	if !modules && sketch.HasRedisHash(s) {
		err = sketch.ErrInvalid
	}
	if !failed(c, err) {
		k.store(c, s)
		changed(c, strings.ToLower(k.prefix)+"loadchunk")
		c.OK()
	}
}

// convertChunk is unseal for a chunk of Redis.
func (k *kind) convertChunk(iterator int64, chunk []byte) ([]byte, error) {
	if iterator > headerIterator && len(chunk) > 0 {
		return chunk, nil
	}
	fields, sizes, err := k.redisHeader(chunk)
	if err != nil {
		return nil, fmt.Errorf("received bad data: %w", err)
	}
	return encodeHeader(fields, sizes), nil
}

// loadHeader refuses a value at once if it will not fit into memory.
func (k *kind) loadHeader(c *call.WriteCall, iterator int64, header []byte) (sketch.Sketch, error) {
	p, err := newPartial(header)
	if err != nil {
		return nil, err
	}
	if err := (&budget{c: c}).Reserve(p.total); err != nil || iterator == headerIterator {
		return p, err
	}
	return p.empty(k)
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
		for iterator, chunk := range k.chunks(o.(*object).content, 0, rebuildBytes) {
			if !yield(k.loadCommand(key, iterator, chunk)) {
				return
			}
		}
	}
}
