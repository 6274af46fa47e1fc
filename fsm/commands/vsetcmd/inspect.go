package vsetcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/internal/vector/vectorset"
	"github.com/quorate/quorate/resp"
)

// cardinality implements VCARD.
func cardinality(c *call.ReadCall) {
	if s, ok := find(c); s != nil {
		c.Int(int64(s.Len()))
	} else if ok {
		c.Int(0)
	}
}

// dimension implements VDIM.
func dimension(c *call.ReadCall) {
	if s, ok := find(c); s != nil {
		c.Int(int64(s.dim))
	} else if ok {
		c.Error("ERR key does not exist")
	}
}

// isMember implements VISMEMBER.
func isMember(c *call.ReadCall) {
	if s, ok := find(c); ok {
		c.Truth(s.element(c.Args[2]) != nil)
	}
}

// findElement looks up the element that follows the key. If that is nil, the reply is written.
func findElement(c *call.ReadCall) (*set, *vectorset.Element) {
	s, ok := find(c)
	e := s.element(c.Args[2])
	if ok && e == nil {
		c.Null()
	}
	return s, e
}

// getAttributes implements VGETATTR.
func getAttributes(c *call.ReadCall) {
	if _, e := findElement(c); e != nil {
		replyAttributes(c, e)
	}
}

func replyAttributes(c *call.ReadCall, e *vectorset.Element) {
	if e.Attributes == "" {
		c.Null()
	} else {
		c.BulkString(e.Attributes)
	}
}

func replyDouble(c *call.ReadCall, x float64) {
	var buf [32]byte
	c.Double(resp.AppendDouble(buf[:0], x))
}

// embedding implements VEMB.
func embedding(c *call.ReadCall) {
	p, raw := parser{rest: c.Args[3:]}, false
	for p.flag("RAW") {
		raw = true
	}
	if p.more() {
		c.Error("ERR invalid option")
		return
	}
	switch s, e := findElement(c); {
	case e == nil:
	case raw:
		replyRaw(c, s, e)
	default:
		c.Array(s.dim)
		for i := range s.dim {
			replyDouble(c, float64(s.component(e, i)))
		}
	}
}

func replyRaw(c *call.ReadCall, s *set, e *vectorset.Element) {
	factors := []float32{e.Norm}
	if s.quantization == eightBits {
		factors = append(factors, e.Range)
	}
	c.Array(2 + len(factors))
	c.Simple(quantizationNames[s.quantization])
	c.Bulk(s.raw(e))
	for _, x := range factors {
		replyDouble(c, float64(x))
	}
}

type infoField struct {
	name  string
	value int
}

// info implements VINFO.
func info(c *call.ReadCall) {
	switch s, ok := find(c); {
	case !ok:
	case s == nil:
		c.NullArray()
	default:
		if s.track(c); s.Len() < vectorset.MinGraphLen || !call.FinishUnlocked(c, c.Args[1], s, replyLocalInfo) {
			replyInfo(c, s)
		}
	}
}

// replyLocalInfo adds the progress of this replica's graph.
func replyLocalInfo(c *call.ReadCall, s *set) {
	replyInfo(c, s, infoField{"hnsw-pending", s.Pending()})
}

// replyInfo derives Redis's fields about the graph from the content, so that all replicas agree.
func replyInfo(c *call.ReadCall, s *set, extra ...infoField) {
	expectedLevel := 0
	for n := s.Len(); n >= s.m; n /= s.m {
		expectedLevel++
	}
	fields := append([]infoField{
		{"hnsw-m", s.m}, {"vector-dim", s.dim}, {"projection-input-dim", s.inputDim}, {"size", s.Len()},
		{"max-level", expectedLevel}, {"attributes-count", s.Attributed()}, {"vset-uid", 0},
		{"hnsw-max-node-uid", s.Len()},
	}, extra...)
	c.Map(1 + len(fields))
	c.Simple("quant-type")
	c.Simple(quantizationNames[s.quantization])
	for _, f := range fields {
		c.Simple(f.name)
		c.Int(int64(f.value))
	}
}
