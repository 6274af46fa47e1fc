package vsetcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/vector"
	"github.com/quorate/quorate/internal/vector/vectorset"
	"github.com/quorate/quorate/rules"
)

// This file defines the value type of vector sets, which hold named vectors for similarity search
// (VADD, VSIM). The elements and settings are replicated. Each replica links the elements into its
// own HNSW graph in the background, for approximate searches. M sets the number of links of an
// element, and EF the number of candidates that are considered for them.

var objectType = &keyspace.ObjectType{
	Name: "vectorset", ID: rdb.ModuleID("QuorateVS", ownVersion), Level: int(rules.VectorSets),
	ForeignID: rdb.ModuleID("vectorset", redisVersion), Decode: decode, Rebuild: rebuild, Module: "vectorset",
}

// These limits and defaults are those of Redis.
const (
	maxDim         = 1 << 16
	minM, maxM     = 4, 4096
	maxEF          = 1_000_000
	defaultM       = 16
	defaultBuildEF = 200
)

// maxGraphM and maxGraphEF cap the settings, so that linking one element remains a short step.
const maxGraphM, maxGraphEF = 128, 2048

// settings are fixed by the VADD that creates a set.
type settings struct {
	quantization quantization
	dim          int
	inputDim     int // The dimension before REDUCE, or 0 without it.
	m, ef        int
}

func (s *settings) valid() bool {
	return s.quantization <= oneBit && s.dim >= 1 && s.dim <= maxDim &&
		(s.inputDim == 0 || s.inputDim >= s.dim && s.inputDim <= maxDim) &&
		s.m >= minM && s.m <= maxM && s.ef >= 1 && s.ef <= maxEF
}

func (s *settings) newSpace() *vector.Space {
	p := vector.Params{Type: vector.Float32, Metric: vector.Cosine, Dim: vector.PaddedDim(s.dim)}
	p.M, p.EFConstruction = min(s.m, maxGraphM), min(s.ef, maxGraphEF)
	switch s.quantization {
	case eightBits:
		p.Type = vector.Int8
	case oneBit:
		p.Type, p.Metric, p.Dim = vector.Uint8, vector.Hamming, vector.PaddedDim(s.rawBytes())
	case unquantized:
	}
	return vector.NewSpace(p)
}

// A set is the value of a key. It is never empty there.
type set struct {
	*vectorset.Set
	settings
}

func newSet(s settings) *set { return &set{vectorset.New(s.newSpace()), s} }

// Type implements keyspace.Object.
func (s *set) Type() *keyspace.ObjectType { return objectType }

// Clone implements keyspace.Object.
func (s *set) Clone() keyspace.Object { return &set{s.Set.Clone(), s.settings} }

// element returns nil if the element or the set is missing.
func (s *set) element(name []byte) *vectorset.Element {
	if s == nil {
		return nil
	}
	return s.Get(string(name))
}

// track lets the graph follow the set, which is the current value of the command's key.
func (s *set) track(c *call.ReadCall) {
	s.Track(vectorset.Key{DB: c.DB, Name: string(c.Args[1])})
}

func find(c *call.ReadCall) (*set, bool) { return call.FindObject[*set](c, c.Args[1], objectType) }

func modify(c *call.WriteCall) (*set, bool) { return call.ModifyObject[*set](c, c.Args[1], objectType) }
