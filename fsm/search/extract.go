package search

import (
	"errors"
	"fmt"
	"hash/maphash" // Only to recognize unchanged text.
	"strconv"

	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file has the first stage of indexing a key for search. It reads the fields that the schema
// of FT.CREATE names from a hash or JSON document, and applies the index's FILTER. One invalid
// value keeps the whole document out of query results, but does not fail the write. Indexing holds
// the shard's lock, so the bytes and the work for one document are limited.

const (
	// maxIndexedBytes bounds the time for which indexing one document holds the shard.
	maxIndexedBytes = 8 << 20
	// largestBuffer is the capacity above which a slice is not reused for the next document.
	largestBuffer = 1 << 14
)

var (
	errTooLarge   = errors.New("the indexed values of a document can add up to 8 MiB")
	errSlowPaths  = errors.New("the paths of the index need too many steps for this document")
	errSlowFilter = errors.New("the FILTER of the index needs too many steps for this document")
)

// An extractor reads and validates all indexed values of a document, before the index changes.
type extractor struct {
	omitted int // The number of trailing fields that count as absent.

	schema *schema.Schema

	fields   []fieldValues
	language text.Language
	score    float64
	expires  int64
	filtered bool  // The filter rejects the document, at least until one of its fields expires.
	err      error // Why the document does not fit the schema.
	bytes    int
}

// fieldValues holds the values of one field, in the slice for its type.
type fieldValues struct {
	present bool
	texts   []string
	numbers []float64
	vectors []byte
}

// reset forgets the last document.
func (x *extractor) reset() {
	for i, v := range x.fields {
		clear(v.texts)
		x.fields[i] = fieldValues{texts: v.texts[:0], numbers: v.numbers[:0], vectors: v.vectors[:0]}
	}
	if x.bytes > largestBuffer {
		x.fields = nil
	}
	*x = extractor{schema: x.schema, fields: x.fields, omitted: x.omitted}
}

// extract reads the value of a key. It reports whether the index must track the key.
func (x *extractor) extract(key string, v *keyspace.Value, expireAt, now int64) bool {
	if expireAt != 0 && expireAt <= now {
		return false
	}
	c, ok := contentOf(x.schema, v, now)
	if !ok {
		return false
	}
	fieldExpiry, alive := c.nextExpiry()
	if x.expires = earlier(expireAt, fieldExpiry); alive {
		x.read(key, &c)
	}
	return alive && (!x.filtered || fieldExpiry != 0)
}

// pathBudget lets all paths together do work in proportion to the document and the schema.
func (x *extractor) pathBudget(root jsondoc.Value) *jsonpath.Budget {
	const baseSteps, stepsPerField, stepsPerByte = 100_000, 1000, 16
	left := baseSteps + stepsPerField*int64(len(x.schema.Fields)) + stepsPerByte*int64(root.Size())
	return &jsonpath.Budget{Progress: func(steps int64) error {
		if left -= steps; left < 0 {
			return errSlowPaths
		}
		return nil
	}}
}

// textDigest identifies the content of all text fields. The seed is secret, so clients cannot provoke
// a collision.
func (x *extractor) textDigest() uint64 {
	var h maphash.Hash
	h.SetSeed(digestSeed)
	for i, f := range x.schema.Fields {
		for j := 0; f.Type == schema.Text && j < len(x.fields[i].texts); j++ {
			s := x.fields[i].texts[j]
			maphash.WriteComparable(&h, [...]int{i, len(s), int(x.language)})
			h.WriteString(s)
		}
	}
	return h.Sum64()
}

var digestSeed = maphash.MakeSeed()

func (x *extractor) read(key string, c *content) {
	if c.hash == nil {
		c.budget = x.pathBudget(c.root)
	}
	if x.filter(key, c); x.filtered || x.err != nil {
		return
	}
	if x.fields == nil {
		x.fields = make([]fieldValues, len(x.schema.Fields))
	}
	for i, f := range x.schema.Fields[:len(x.fields)-x.omitted] {
		if err := x.readField(c, f, &x.fields[i]); err != nil {
			x.err = fmt.Errorf("field `%.80s`: %w", f.Name, err)
			return
		}
	}
	setting := func(l schema.Location) string {
		if l.Identifier == "" {
			return ""
		}
		v, _ := c.load(l, false) // As in Redis, the default replaces an invalid value.
		return v.Text()
	}
	x.language, x.score = x.schema.Language, x.schema.Score
	if name := setting(x.schema.LanguageField); name != "" {
		if language, ok := text.ParseLanguage(name); ok {
			x.language = language
		}
	}
	if number := setting(x.schema.ScoreField); number != "" {
		if score, ok := options.ParseNumber(number); ok {
			x.score = score
		}
	}
}

func (x *extractor) filter(key string, c *content) {
	if x.schema.Filter == nil {
		return
	}
	const maxPauses = 256
	pauses := 0
	m := meter.Meter{Pause: func() error {
		if pauses++; pauses > maxPauses {
			x.err = errSlowFilter
		}
		return x.err
	}}
	row := make([]expr.Value, len(x.schema.FilterInputs))
	for i, l := range x.schema.FilterInputs {
		if l.Identifier == schema.KeyProperty {
			row[i] = expr.Str(key)
		} else if row[i], x.err = c.load(l, false); x.err != nil || x.count(len(row[i].Str)) != nil {
			x.err = errors.Join(x.err, x.count(0))
			return
		}
	}
	passes := x.schema.Filter(&m, row).True()
	x.filtered = x.err == nil && (!passes || m.Err() != nil)
}

func (x *extractor) count(bytes int) error {
	if x.bytes += bytes; x.bytes > maxIndexedBytes {
		return errTooLarge
	}
	return nil
}

func (x *extractor) readField(c *content, f *schema.Field, v *fieldValues) error {
	if c.hash != nil {
		var s string
		if s, v.present = c.hashField(f.Identifier); !v.present {
			return nil
		}
		if err := x.count(len(s)); err != nil {
			return err
		}
		return v.addString(f, s)
	}
	matches, err := f.Path.AppendValues(nil, c.root, c.budget)
	for i := 0; i < len(matches) && err == nil; i++ {
		if err = x.count(matches[i].Size()); err == nil {
			err = v.addJSON(f, matches[i], false)
		}
	}
	return err
}

func (v *fieldValues) addString(f *schema.Field, s string) error {
	switch f.Type {
	case schema.Text, schema.Tag:
		v.texts = append(v.texts, s)
	case schema.Numeric:
		n, ok := options.ParseNumber(s)
		if v.numbers = append(v.numbers, n); !ok {
			return fmt.Errorf("Invalid numeric value: %.40q", s)
		}
	case schema.Geo:
		p, ok := expr.ParsePoint(s)
		if !ok {
			return fmt.Errorf("Invalid geo string: %.40q is not longitude,latitude", s)
		}
		v.numbers = append(v.numbers, withinGrid(p).Score())
	case schema.Vector:
		v.vectors = append(v.vectors, s...)
		return f.Vector.Check(v.vectors)
	}
	return nil
}

func isNumber(j jsondoc.Value) bool { return j.Kind() == jsondoc.Int || j.Kind() == jsondoc.Float }

// addJSON adds a match of the field's path, or an element of one.
func (v *fieldValues) addJSON(f *schema.Field, j jsondoc.Value, element bool) error {
	kind := j.Kind()
	switch v.present = v.present || kind != jsondoc.Null; {
	case kind == jsondoc.Null:
	case kind == jsondoc.Array && f.Type == schema.Vector:
		return v.addVector(f, j)
	case kind == jsondoc.Array && !element:
		for e := range j.Elements() {
			if err := v.addJSON(f, e, true); err != nil {
				return err
			}
		}
	case kind == jsondoc.String && f.Type != schema.Numeric && f.Type != schema.Vector:
		return v.addString(f, j.Str())
	case kind == jsondoc.Bool && f.Type == schema.Tag:
		return v.addString(f, strconv.FormatBool(j.Bool()))
	case isNumber(j) && f.Type == schema.Numeric:
		v.numbers = append(v.numbers, j.Float())
	default:
		return fmt.Errorf("Invalid JSON type: %.40s cannot be indexed as %s", j.AppendText(nil), f.Type)
	}
	return nil
}

func (v *fieldValues) addVector(f *schema.Field, array jsondoc.Value) error {
	n := 0
	for e := range array.Elements() {
		ok := isNumber(e)
		if n++; ok {
			v.vectors, ok = f.Vector.Type.Append(v.vectors, e.Float())
		}
		if !ok {
			return fmt.Errorf("Invalid vector element: %.40s is not a %s", e.AppendText(nil), f.Vector.Type)
		}
	}
	if n != f.Vector.Dim {
		return fmt.Errorf("Invalid vector length. Expected %d, got %d", f.Vector.Dim, n)
	}
	return nil
}
