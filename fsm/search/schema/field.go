package schema

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/internal/vector"
)

// Type is the type of a field.
type Type uint8

// These are the types of fields.
const (
	Text Type = iota
	Tag
	Numeric
	Geo
	Vector
)

var typeNames = []string{"TEXT", "TAG", "NUMERIC", "GEO", "VECTOR"}

// String returns the keyword of the type.
func (t Type) String() string { return typeNames[t] }

// These limits apply to vector fields.
const (
	MaxDim            = 32768
	MaxM              = 512
	MaxEFConstruction = 4096
)

// MaxWeight is the largest weight of a field or a part of a query.
const MaxWeight = 1e9

// A Field is one attribute of a schema.
type Field struct {
	Location
	Name   string
	Number int // The position in Schema.Fields.
	Type   Type

	Sortable, Unnormalized, NoIndex, IndexMissing, IndexEmpty bool
	NoStem, CaseSensitive, SuffixTrie                         bool

	Weight    float64 // Of text.
	Separator string  // Between tags. If it is empty, a value is one tag.

	Vector    vector.Params
	EFRuntime int
	Epsilon   float64
}

type flag struct {
	keyword string
	value   *bool
	applies bool
}

// flags lists the options without a value, in the order of FT.INFO.
func (f *Field) flags() []flag {
	words := f.Type == Text || f.Type == Tag
	return []flag{
		{"CASESENSITIVE", &f.CaseSensitive, f.Type == Tag},
		{"SORTABLE", &f.Sortable, f.Type != Vector},
		{"UNF", &f.Unnormalized, f.Type != Vector},
		{"NOSTEM", &f.NoStem, f.Type == Text},
		{"NOINDEX", &f.NoIndex, f.Type != Vector},
		{"WITHSUFFIXTRIE", &f.SuffixTrie, words},
		{"INDEXEMPTY", &f.IndexEmpty, words},
		{"INDEXMISSING", &f.IndexMissing, true},
	}
}

// Flags returns the keywords of the options that are set and have no value.
func (f *Field) Flags() (set []string) {
	for _, flag := range f.flags() {
		if *flag.value {
			set = append(set, flag.keyword)
		}
	}
	return set
}

// SortsFolded reports whether the field is sorted and grouped in lower case.
func (f *Field) SortsFolded() bool {
	return f.Sortable && !f.Unnormalized && !f.CaseSensitive && (f.Type == Text || f.Type == Tag)
}

func (s *Schema) readField(r *options.Reader) *Field {
	f := &Field{Location: s.locate(r, r.Text()), Weight: 1}
	if f.Name = f.Identifier; r.Accept("AS") {
		f.Name = r.Text()
	}
	if !r.More() {
		r.Failf("Field `%.80s` does not have a type", f.Name)
	}
	switch name := r.Keyword(); {
	case name == "GEOSHAPE":
		r.Unsupported(name)
	case !slices.Contains(typeNames, name):
		r.Failf("Invalid field type for field `%.80s`: %.40q is not TEXT, TAG, NUMERIC, GEO or VECTOR", f.Name, name)
	default:
		f.Type = Type(slices.Index(typeNames, name))
	}
	if f.Type == Vector {
		f.readVector(r)
	}
	if !s.JSON {
		f.Separator = ","
	}
	for f.readOption(r) {
	}
	f.Unnormalized = f.Unnormalized || f.Sortable && (s.JSON || f.Type == Numeric) // As in Redis.
	return f
}

// readOption returns false if the next argument is not an option of this field.
func (f *Field) readOption(r *options.Reader) bool {
	for _, flag := range f.flags() {
		if flag.applies && r.Accept(flag.keyword) {
			*flag.value = true
			return true
		}
	}
	switch {
	case len(r.Rest) > 1 && startsField(r.Rest[1]): // A field may be called "weight".
		return false
	case f.Type == Text && r.Accept("WEIGHT"):
		f.Weight = r.Float(0, MaxWeight)
	case f.Type == Text && r.Accept("PHONETIC"):
		r.Unsupported("PHONETIC")
	case f.Type == Tag && r.Accept("SEPARATOR"):
		if f.Separator = r.Text(); len(f.Separator) != 1 {
			r.Failf("Tag separator must be a single character. Got `%.40s`", f.Separator)
		}
	default:
		return false
	}
	return true
}

// startsField reports whether a word can follow the identifier of a field.
func startsField(word string) bool {
	r := options.Reader{Rest: []string{word}}
	return r.Accept("AS") || slices.ContainsFunc(typeNames, r.Accept)
}

func (f *Field) readVector(r *options.Reader) {
	f.Vector.M, f.Vector.EFConstruction, f.EFRuntime, f.Epsilon = 16, 200, 10, 0.01 // Redis's defaults.
	switch algorithm := r.Keyword(); algorithm {
	case "FLAT":
	case "HNSW":
		f.Vector.Graph = true
	default:
		r.Failf("Bad arguments for vector similarity algorithm: %.40s is not supported by this server, use FLAT or HNSW", algorithm)
	}
	seen := map[string]bool{}
	r.Each(func(r *options.Reader) {
		option := r.Keyword()
		seen[option] = true
		f.readVectorOption(r, option)
	})
	for _, option := range []string{"TYPE", "DIM", "DISTANCE_METRIC"} {
		if !seen[option] {
			r.Failf("Missing mandatory parameter: vector field `%.80s` needs %s", f.Name, option)
		}
	}
}

func (f *Field) readVectorOption(r *options.Reader, option string) {
	var ok bool
	switch p := &f.Vector; {
	case option == "TYPE":
		name := r.Text()
		if p.Type, ok = vector.ParseType(name); !ok {
			r.Failf("Bad arguments for TYPE: %.40q is not FLOAT32, FLOAT64, FLOAT16, BFLOAT16, INT8 or UINT8", name)
		}
	case option == "DISTANCE_METRIC":
		name := r.Text()
		if p.Metric, ok = vector.ParseMetric(name); !ok {
			r.Failf("Bad arguments for DISTANCE_METRIC: %.40q is not L2, IP or COSINE", name)
		}
	case option == "DIM":
		p.Dim = r.Int(1, MaxDim)
	case option == "INITIAL_CAP", option == "BLOCK_SIZE": // Memory grows with the data.
		r.Count()
	case p.Graph && option == "M":
		p.M = r.Int(2, MaxM)
	case p.Graph && option == "EF_CONSTRUCTION":
		p.EFConstruction = r.Int(1, MaxEFConstruction)
	case p.Graph && option == "EF_RUNTIME":
		f.EFRuntime = r.Int(1, math.MaxInt32)
	case p.Graph && option == "EPSILON":
		f.Epsilon = r.Float(0, math.MaxFloat32)
	default:
		r.Unknown()
	}
}
