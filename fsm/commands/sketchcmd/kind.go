package sketchcmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// This file defines the keyspace types of the sketches: Bloom filter, cuckoo filter, count-min
// sketch, Top-K and t-digest. Each has two names. That of Redis's module is the reply of TYPE, and
// identifies Redis's layout in RDB data. The other identifies Quorate's own encoding, which
// snapshots use. A partial is a value of which LOADCHUNK has not yet delivered all chunks.

// A kind describes one of the five types.
type kind struct {
	prefix                string // Of its commands.
	acl                   command.Categories
	open                  func(fields []uint64, sections []*paged.Array) (sketch.Sketch, error)
	errMissing, errExists string
	preallocates          bool // See keyspace.ObjectType.

	redisVersion int
	readRedis    func(keyspace.ItemReader) (sketch.Sketch, error)
	redisHeader  func([]byte) (fields, sizes []uint64, err error) // Nil if Redis has no SCANDUMP.

	typ *keyspace.ObjectType
}

var (
	bloom = newKind("MBbloom--", "quor-blom", kind{
		prefix: "BF.", acl: command.Bloom, open: sketch.OpenBloom,
		redisVersion: 4, readRedis: sketch.ReadRedisBloom, redisHeader: sketch.ParseRedisBloomHeader,
		errMissing: "ERR not found", errExists: "ERR item exists",
	})
	cuckoo = newKind("MBbloomCF", "quor-cuck", kind{
		prefix: "CF.", acl: command.Cuckoo, open: sketch.OpenCuckoo,
		redisVersion: 4, readRedis: sketch.ReadRedisCuckoo, redisHeader: sketch.ParseRedisCuckooHeader,
		errMissing: "ERR not found", errExists: "ERR item exists",
	})
	countMin = newKind("CMSk-TYPE", "quor-cmsk", kind{
		prefix: "CMS.", acl: command.CMS, open: sketch.OpenCountMin, readRedis: sketch.ReadRedisCountMin,
		errMissing: "CMS: key does not exist", errExists: "CMS: key already exists",
	})
	topK = newKind("TopK-TYPE", "quor-topk", kind{
		prefix: "TOPK.", acl: command.TopK, open: sketch.OpenTopK, readRedis: sketch.ReadRedisTopK,
		errMissing: "TopK: key does not exist", errExists: "TopK: key already exists",
	})
	tdigest = newKind("TDIS-TYPE", "quor-tdig", kind{
		prefix: "TDIGEST.", acl: command.TDigest, open: sketch.OpenTDigest, readRedis: sketch.ReadRedisTDigest,
		errMissing: "ERR T-Digest: key does not exist", errExists: "ERR T-Digest: key already exists",
		preallocates: true,
	})
)

func newKind(name, id string, k kind) *kind {
	k.typ = &keyspace.ObjectType{
		Name: name, ID: rdb.ModuleID(id, encodingVersion), Level: int(rules.Sketches),
		Decode: k.decode, Rebuild: k.rebuild, Module: "bf",
		Redis: redisCodec{&k}, RedisID: rdb.ModuleID(name, 0), Preallocates: k.preallocates,
	}
	return &k
}

// object is the value of a key. Its content is a sketch of its type, or a *partial.
type object struct {
	typ     *keyspace.ObjectType
	content sketch.Sketch
}

// Type implements keyspace.Object.
func (o *object) Type() *keyspace.ObjectType { return o.typ }

// MemUsage implements keyspace.Object.
func (o *object) MemUsage() int { return int(o.content.MemUsage()) }

// Clone implements keyspace.Object.
func (o *object) Clone() keyspace.Object { return &object{o.typ, o.content.Clone()} }
