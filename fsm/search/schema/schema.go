// Package schema parses the definition of a search index from the arguments of FT.CREATE.
//
// The catalog stores those arguments, so this parser must accept every definition that an earlier
// release accepted.
package schema

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/jsonpath"
	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/text"
)

// These limits apply to one index.
const (
	MaxFields   = 1024
	MaxPrefixes = 256
)

// KeyProperty is the name under which expressions see a document's key.
const KeyProperty = "__key"

// A Schema is the immutable definition of an index.
type Schema struct {
	JSON     bool
	Prefixes []string // Never empty.
	Fields   []*Field
	Options  []string // Flags that save memory in Redis.

	// Queries ignore the fields, frequencies or positions of words, which Redis would not store.
	NoFields, NoFreqs, NoOffsets bool

	// SkipInitialScan records the option of that name. The index has the older keys anyway.
	SkipInitialScan bool

	Filter       expr.Expr // Nil if there is none.
	FilterText   string
	FilterInputs []Location // The row of Filter.

	Language text.Language
	Score    float64
	// These have an empty Identifier if they are not set.
	LanguageField, ScoreField, PayloadField Location

	StopWords       map[string]bool
	CustomStopWords bool
	synonyms        *lazySynonyms

	byName map[string]*Field
}

// A Location identifies a value within documents.
type Location struct {
	Identifier string         // The hash field or JSON path.
	Path       *jsonpath.Path // Nil for hashes. In a JSON document, nil selects nothing.
}

// Parse parses the arguments of FT.CREATE that follow the name.
func Parse(args []string) (*Schema, error) {
	s := &Schema{Score: 1, byName: map[string]*Field{}}
	s.setStopWords(text.DefaultStopWords)
	r := &options.Reader{Rest: args}
	for r.More() && !r.Accept("SCHEMA") {
		s.readOption(r)
	}
	if !r.More() {
		r.Failf("Fields arguments are missing: end the command with SCHEMA and at least one field")
	}
	for r.More() {
		s.addField(r, s.readField(r))
	}
	if len(s.Prefixes) == 0 {
		s.Prefixes = []string{""}
	}
	for _, l := range []*Location{&s.LanguageField, &s.ScoreField, &s.PayloadField} {
		if l.Identifier != "" {
			*l = s.locate(r, l.Identifier)
		}
	}
	if s.FilterText != "" {
		s.compileFilter(r)
	}
	return s, r.Err
}

func (s *Schema) readOption(r *options.Reader) {
	switch option := r.Keyword(); option {
	case "ON":
		if s.JSON = r.Accept("JSON"); !s.JSON && !r.Accept("HASH") {
			r.Failf("Invalid rule type %.40q: use ON HASH or ON JSON", r.Text())
		}
	case "PREFIX":
		if s.Prefixes = append(s.Prefixes, r.List()...); len(s.Prefixes) > MaxPrefixes {
			r.Failf("Too many prefixes: an index can have %d", MaxPrefixes)
		}
	case "FILTER":
		s.FilterText = r.Text()
	case "LANGUAGE":
		s.Language = ReadLanguage(r)
	case "SCORE":
		s.Score = r.Float(0, 1)
	case "LANGUAGE_FIELD":
		s.LanguageField.Identifier = r.Text()
	case "SCORE_FIELD":
		s.ScoreField.Identifier = r.Text()
	case "PAYLOAD_FIELD":
		s.PayloadField.Identifier = r.Text()
	case "STOPWORDS":
		s.setStopWords(r.List())
		s.CustomStopWords = true
	case "MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS":
		s.Options = append(s.Options, option)
		s.NoFields = s.NoFields || option == "NOFIELDS"
		s.NoFreqs = s.NoFreqs || option == "NOFREQS"
		s.NoOffsets = s.NoOffsets || option == "NOOFFSETS"
	case "SKIPINITIALSCAN": // The contents of an index must not depend on its history.
		s.SkipInitialScan = true
	case "INDEXALL": // Every index has the set of all its documents.
		if !r.Accept("ENABLE") && !r.Accept("DISABLE") {
			r.Failf("Bad arguments for INDEXALL: use ENABLE or DISABLE")
		}
	case "TEMPORARY":
		r.Unsupported(option)
	default:
		r.Unknown()
	}
}

// ReadLanguage reads the name of a language.
func ReadLanguage(r *options.Reader) text.Language {
	name := r.Text()
	l, ok := text.ParseLanguage(name)
	if !ok {
		r.Unsupported("Invalid language: " + name)
	}
	return l
}

func (s *Schema) setStopWords(words []string) {
	s.StopWords = make(map[string]bool, len(words))
	for _, word := range words {
		s.StopWords[text.Fold(word)] = true
	}
}

func (s *Schema) addField(r *options.Reader, f *Field) {
	switch {
	case s.byName[f.Name] != nil:
		r.Failf("Duplicate field in schema - %.80s", f.Name)
	case len(s.Fields) == MaxFields:
		r.Failf("Schema is limited to %d fields", MaxFields)
	}
	f.Number = len(s.Fields)
	s.Fields, s.byName[f.Name] = append(s.Fields, f), f
}

func (s *Schema) locate(r *options.Reader, identifier string) Location {
	l := Location{Identifier: identifier}
	if s.JSON {
		var err error
		if l.Path, err = jsonpath.Parse(identifier); err != nil {
			r.Failf("Invalid JSONPath %.80q: %v", identifier, err)
		} else if len(identifier) > 1 && identifier[0] == '$' && !text.IsSeparator(identifier[1]) {
			dotted, err := jsonpath.Parse("$." + identifier[1:]) // Redis reads "$name" like this.
			if err == nil {
				l.Path = dotted
			}
		}
	}
	return l
}

// Resolve returns the location of a name in RETURN or LOAD, and its field if the schema has one.
func (s *Schema) Resolve(r *options.Reader, name string) (Location, *Field) {
	if f := s.Field(name); f != nil {
		return f.Location, f
	}
	if i := slices.IndexFunc(s.Fields, func(f *Field) bool { return f.Identifier == name }); i >= 0 {
		return s.Fields[i].Location, s.Fields[i]
	}
	if strings.HasPrefix(name, "$") {
		return s.locate(r, name), nil
	}
	return Location{Identifier: name}, nil
}

func (s *Schema) compileFilter(r *options.Reader) {
	var err error
	s.Filter, err = expr.Parse(s.FilterText, expr.Scope{AllowMissing: true, Property: func(name string) (int, error) {
		l, f := s.Resolve(r, name)
		if f == nil && name != KeyProperty {
			l = s.locate(r, name)
		}
		i := slices.IndexFunc(s.FilterInputs, func(other Location) bool { return other.Identifier == l.Identifier })
		if i < 0 {
			i, s.FilterInputs = len(s.FilterInputs), append(s.FilterInputs, l)
		}
		return i, nil
	}})
	r.Fail(err)
}

// Field returns the field that queries call name, or nil.
func (s *Schema) Field(name string) *Field { return s.byName[name] }

// Hides reports whether a field of a hash is returned only if a query asks for it by name.
func (s *Schema) Hides(name string) bool {
	return name != "" &&
		(name == s.PayloadField.Identifier || name == s.LanguageField.Identifier || name == s.ScoreField.Identifier)
}

// Covers reports whether a key has one of the prefixes.
func (s *Schema) Covers(key string) bool {
	for _, prefix := range s.Prefixes {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

// Extend returns the arguments of a definition with more fields, for FT.ALTER.
func Extend(args, fields []string) ([]string, error) {
	s, err := Parse(args)
	r := &options.Reader{Rest: fields}
	if r.Fail(err); len(fields) == 0 {
		r.Failf("No fields provided")
	}
	for r.More() {
		s.addField(r, s.readField(r))
	}
	extended := slices.Concat(args, fields)
	if again, err := Parse(extended); r.Err == nil && (err != nil || len(again.Fields) != len(s.Fields)) {
		r.Failf("Cannot add the field %.40q, because it would be read as an option of the previous field", fields[0])
	}
	return extended, r.Err
}
