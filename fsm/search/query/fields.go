package query

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/geo"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/schema"
)

// This file parses the conditions that start with the name of a field.

// field parses the name of a field. As in Redis, dialect 1 tolerates an unknown one, which matches
// nothing. Its Number is then -1.
func (p *parser) field() *schema.Field {
	offset, name := p.offset()-1, p.fieldName()
	if f := p.schema.Field(name); f != nil {
		return f
	}
	if p.Dialect > 1 {
		p.fail(fmt.Errorf("Unknown field at offset %d near %.80s", offset, name))
	}
	return &schema.Field{Name: name, Number: -1}
}

// fieldName allows dots without an escape, because LangChain sends names such as "metadata.price".
func (p *parser) fieldName() string {
	parts := []string{p.word()}
	for p.attached(".") {
		parts = append(parts, p.word())
	}
	return strings.Join(parts, ".")
}

// on applies a condition to a field, which must have the given type.
func (p *parser) on(f *schema.Field, want schema.Type, n *Node) *Node {
	if f.Number < 0 {
		return p.node(Nothing)
	}
	if n.Field = f; f.Type != want {
		p.syntax("Expected a %s field, but `%.80s` is a %s field", want, f.Name, f.Type)
	}
	return n
}

func (p *parser) fieldCondition() *Node {
	if p.inField && p.Dialect > 1 {
		p.syntax("field modifiers cannot be nested")
	}
	f := p.field()
	for _, operator := range []string{"==", "!=", "<=", ">=", "<", ">"} {
		if p.accept(operator) {
			return p.comparison(f, operator)
		}
	}
	switch {
	case p.acceptAll(":", "{"):
		return p.on(f, schema.Tag, p.tags(f))
	case p.acceptAll(":", "(", "{"): // LangChain sends "@field:({a}|{b})".
		n := p.tags(f)
		for p.acceptAll("|", "{") {
			n.Patterns = append(n.Patterns, p.tags(f).Patterns...)
		}
		p.expect(")")
		return p.on(f, schema.Tag, n)
	case p.acceptAll(":", "[", "VECTOR_RANGE"):
		return p.vectorRange(f)
	case p.acceptAll(":", "["):
		return p.bracket(f)
	}
	fields := []*schema.Field{f}
	for p.accept("|") {
		p.accept("@")
		if f := p.field(); f.Number >= 0 && !slices.Contains(fields, f) {
			fields = append(fields, f)
		}
	}
	p.expect(":")
	return p.inFields(fields)
}

// inFields parses an operand whose words must be in one of the given fields.
func (p *parser) inFields(fields []*schema.Field) *Node {
	outer, nested := p.fields, p.inField
	defer func() { p.fields, p.inField = outer, nested }()
	p.fields, p.inField = nil, true
	for _, f := range fields {
		if p.Dialect > 1 { // As in Redis, dialect 1 tolerates other types, in which no word matches.
			p.on(f, schema.Text, &Node{})
		}
		if slices.Contains(outer, f) {
			p.fields = append(p.fields, f)
		}
	}
	if p.schema.NoFields && len(p.fields) > 0 {
		p.fields = outer
	}
	return p.operandOf(Word)
}

func (p *parser) isMissing() *Node {
	p.needDialect2("ismissing")
	n := p.node(IsMissing)
	if n.Field = p.field(); !n.Field.IndexMissing {
		p.fail(fmt.Errorf("'ismissing' requires field '%.80s' to be defined with 'INDEXMISSING'", n.Field.Name))
	}
	p.expect(")")
	return n
}

// number returns the text of a number or a bound, with a parameter replaced by its value. It
// also consumes the dots of "1..2".
func (p *parser) number() (s string) {
	if p.accept("(") {
		s = "("
	}
	switch {
	case p.acceptAll("-", "$"):
		value := p.param()
		if positive, found := strings.CutPrefix(value, "-"); found {
			return s + positive
		}
		return s + "-" + strings.TrimPrefix(value, "+")
	case p.acceptAll("+", "$"):
		return s + p.param()
	case p.accept("-"):
		s += "-"
	case p.accept("+"):
		s += "+"
	}
	if start := p.rest; !p.at("$") {
		if low, high, found := strings.Cut(p.until(valueEnds), ".."); found && !strings.HasPrefix(high, ".") {
			_, p.rest, _ = strings.Cut(start, "..")
			return s + low
		}
		p.rest = start
	}
	return s + p.value()
}

func (p *parser) comparison(f *schema.Field, operator string) *Node {
	p.needDialect2("a comparison")
	x := p.number()
	bounds := map[string][]string{
		"==": {x, x}, "!=": {x, x}, "<=": {"-inf", x}, "<": {"-inf", "(" + x}, ">=": {x, "inf"}, ">": {"(" + x, "inf"},
	}
	n := p.on(f, schema.Numeric, p.read(bounds[operator], (*Node).readRange))
	if operator == "!=" {
		return p.node(Not, n)
	}
	return n
}

// bracket parses a numeric range or a circle.
func (p *parser) bracket(f *schema.Field) *Node {
	var values []string
	for len(values) < 4 && p.err == nil && !p.at("]") {
		values = append(values, p.number())
		p.accept(",")
	}
	defer p.expect("]")
	switch {
	case len(values) == 4:
		return p.on(f, schema.Geo, p.read(values, (*Node).readCircle))
	case len(values) == 1 && p.Dialect > 1 && !strings.HasPrefix(values[0], "("):
		values = append(values, values[0])
	case len(values) != 2:
		p.syntax("expected [min max] or [longitude latitude radius unit]")
	}
	return p.on(f, schema.Numeric, p.read(values, (*Node).readRange))
}

func (p *parser) read(values []string, read func(*Node, *options.Reader)) *Node {
	n, r := p.node(Nothing), options.Reader{Rest: values}
	if read(n, &r); r.Err != nil {
		p.syntax("%v", r.Err)
	}
	return n
}

func readNumber(r *options.Reader, text string) float64 {
	x, ok := options.ParseNumber(text)
	if !ok {
		r.Failf("%.40q is not a number", text)
	}
	return x
}

func (n *Node) readRange(r *options.Reader) {
	n.Op = Range
	bound := func(inward float64) float64 {
		text, exclusive := strings.CutPrefix(r.Text(), "(")
		x := readNumber(r, text)
		if !exclusive {
			return x
		}
		if x == inward {
			n.Op = Nothing
		}
		return math.Nextafter(x, inward)
	}
	n.Min, n.Max = bound(math.Inf(1)), bound(math.Inf(-1))
}

var metersPerUnit = map[string]float64{"M": 1, "KM": 1000, "FT": 0.3048, "MI": 1609.34}

func (n *Node) readCircle(r *options.Reader) {
	center := geo.Point{Longitude: readNumber(r, r.Text()), Latitude: readNumber(r, r.Text())}
	radius, unit := readNumber(r, r.Text()), r.Keyword()
	switch {
	case !center.Valid():
		r.Failf("Invalid GeoFilter lat/lon %g,%g", center.Longitude, center.Latitude)
	case radius <= 0:
		r.Failf("Invalid GeoFilter radius %g: it must be positive", radius)
	case metersPerUnit[unit] == 0:
		r.Failf("Invalid GeoFilter unit %.40q: use m, km, ft or mi", unit)
	}
	n.Op, n.Circle = Radius, &geo.Shape{Center: center, Unit: 1, Radius: radius * metersPerUnit[unit]}
}

// ReadFilter reads the arguments of FT.SEARCH's FILTER or GEOFILTER, as chosen by the type.
func ReadFilter(r *options.Reader, s *schema.Schema, want schema.Type) *Node {
	name := r.Text()
	n := &Node{Field: s.Field(strings.TrimPrefix(name, "@"))}
	switch {
	case n.Field == nil || n.Field.Type != want:
		r.Failf("Unknown field `%.80s`: the filter needs a %s field", name, want)
	case want == schema.Geo:
		n.readCircle(r)
	default:
		n.readRange(r)
	}
	return n
}
