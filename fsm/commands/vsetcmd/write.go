package vsetcmd

import (
	"cmp"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/vector/vectorset"
)

// An addition is a parsed VADD.
type addition struct {
	settings
	values         []float64
	stored         []byte // Replaces values. See rebuild.
	name           []byte
	attributes     []byte
	setsAttributes bool
}

func parseAddition(args [][]byte) (a addition, failure string) {
	a.settings = settings{quantization: eightBits, m: defaultM, ef: defaultBuildEF}
	p := parser{rest: args[2:]}
	if a.parseVector(&p); !a.valid() {
		return a, errVector
	}
	if !p.more() {
		return a, cmp.Or(p.failure, errArity("VADD"))
	}
	for a.name = p.next(); p.more(); {
		switch {
		case p.flag("CAS"): // Ignored: the graph is always linked in the background.
		case p.flag("NOQUANT"):
			a.quantization = unquantized
		case p.flag("Q8"):
			a.quantization = eightBits
		case p.flag("BIN"):
			a.quantization = oneBit
		case p.option("EF"):
			a.ef = p.integer(1, maxEF, errEF)
		case p.option("M"):
			a.m = p.integer(minM, maxM, "ERR invalid M")
		case p.option("SETATTR"):
			a.attributes, a.setsAttributes = p.next(), true
		default:
			p.fail("ERR invalid option after element")
		}
	}
	return a, p.failure
}

func (a *addition) parseVector(p *parser) {
	switch {
	case p.option("STORED"):
		if a.stored = p.next(); len(a.stored) > storedHeaderBytes {
			a.dim, a.inputDim = int(le.Uint32(a.stored)), int(le.Uint32(a.stored[4:]))
		}
	case p.option("REDUCE"):
		a.dim = p.integer(1, maxDim, errVector)
		a.values = p.vector()
		a.inputDim = len(a.values)
	default:
		a.values = p.vector()
		a.dim = len(a.values)
	}
}

// mismatch returns the error reply if the addition does not fit the set, or "".
func (a *addition) mismatch(s *set) string {
	switch given := cmp.Or(a.inputDim, a.dim); {
	case a.quantization != s.quantization:
		return "ERR asked quantization mismatch with existing vector set"
	case a.m != s.m:
		return "ERR asked M value mismatch with existing vector set"
	case s.inputDim == 0 && given != s.dim, s.inputDim != 0 && (a.inputDim == 0 || a.dim != s.dim):
		return errDimension(given, s.dim)
	case s.inputDim == 0 && a.inputDim != 0:
		return "ERR cannot add projection to existing set without projection"
	case a.inputDim != s.inputDim:
		return errInputDimension(given, s.inputDim)
	}
	return ""
}

func (a *addition) element(s *set) (e vectorset.Element, ok bool) {
	if a.stored != nil {
		e, ok = s.restore(a.stored[storedHeaderBytes:], le.Uint64(a.stored[8:]))
	} else {
		e, ok = s.quantize(a.values)
	}
	e.Name, e.Attributes = string(a.name), string(a.attributes)
	return e, ok
}

// add implements VADD. Reply: whether the element is new.
func add(c *call.WriteCall) {
	a, failure := parseAddition(c.Args)
	if failed(&c.ReadCall, failure) {
		return
	}
	s, ok := modify(c)
	if !ok || s != nil && failed(&c.ReadCall, a.mismatch(s)) {
		return
	}
	if s == nil {
		s = newSet(a.settings)
	}
	c.AddWork(int64(len(a.values)))
	e, ok := a.element(s)
	if !ok {
		c.Error(errVector)
		return
	}
	old := s.Get(e.Name)
	if old != nil && !a.setsAttributes {
		e.Attributes = old.Attributes
	}
	if s.Len() == 0 {
		c.Put(c.Args[1], keyspace.NewObjectValue(s))
	}
	s.Put(e)
	changed(c, s, "vadd")
	c.Truth(old == nil)
}

// remove implements VREM. Reply: whether the element existed.
func remove(c *call.WriteCall) {
	s, ok := modify(c)
	if !ok {
		return
	}
	removed := s != nil && s.Remove(string(c.Args[2]))
	if removed {
		changed(c, s, "vrem")
	}
	c.Truth(removed)
}

// setAttributes implements VSETATTR. Reply: whether the element exists.
func setAttributes(c *call.WriteCall) {
	s, ok := modify(c)
	if !ok {
		return
	}
	old := s.element(c.Args[2])
	if old != nil {
		e := *old
		e.Attributes = string(c.Args[3])
		s.Put(e)
		changed(c, s, "vsetattr")
	}
	c.Truth(old != nil)
}

// changed announces a write, and deletes the key if the set is empty.
func changed(c *call.WriteCall, s *set, event string) {
	s.track(&c.ReadCall)
	c.Shrunk('d', event, c.Args[1], s.Len())
}
