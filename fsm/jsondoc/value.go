package jsondoc

import (
	"iter"
	"strings"
)

// This file defines the values of the JSON.* commands. A value is stored as canonical text: JSON
// without white space or duplicate names, and with one spelling for each string and number. That is
// compact, and replies need no conversion. A large array or object is a B-tree with pieces of the
// text in its leaves, so that a changed version shares most of its memory with the old one.

// Limits of a document.
const (
	MaxDepth = 128       // Containers inside each other.
	MaxSize  = 512 << 20 // Bytes of canonical text.
)

// FlatSize is the size of the largest container that is stored as plain text. Finding a child scans
// about this much text at most.
const FlatSize = 4096

// Kind is the type of a value.
type Kind uint8

// The kinds of values. An Int is written without fraction or exponent, and fits int64 or uint64.
const (
	Null Kind = iota
	Bool
	Int
	Float
	String
	Array
	Object
)

// String returns the name that JSON.TYPE uses.
func (k Kind) String() string {
	return [...]string{"null", "boolean", "integer", "number", "string", "array", "object"}[k]
}

// A Value is an immutable JSON value, safe to keep and to read concurrently. The zero Value stands
// for a missing one: its kind is Null, and its text is empty.
type Value struct {
	text string // The canonical text, or only the two brackets if tree is set.
	tree *tree
}

// A Holder is a keyspace object that contains a document.
type Holder interface{ Root() Value }

// Empty returns the empty container of kind k, which is Array or Object.
func Empty(k Kind) Value {
	if k == Object {
		return Value{text: "{}"}
	}
	return Value{text: "[]"}
}

// NewNull returns null.
func NewNull() Value { return Value{text: "null"} }

// NewBool returns true or false.
func NewBool(b bool) Value {
	if b {
		return Value{text: "true"}
	}
	return Value{text: "false"}
}

// Exists reports whether v is not the zero Value.
func (v Value) Exists() bool { return v.text != "" }

// Kind returns the type of v.
func (v Value) Kind() Kind {
	switch v.first() {
	case 'n':
		return Null
	case 't', 'f':
		return Bool
	case '"':
		return String
	case '[':
		return Array
	case '{':
		return Object
	}
	for i := range len(v.text) {
		if v.text[i] == '.' || v.text[i] == 'e' {
			return Float
		}
	}
	return Int
}

func (v Value) first() byte {
	if v.text == "" {
		return 'n'
	}
	return v.text[0]
}

// IsContainer reports whether v is an array or an object.
func (v Value) IsContainer() bool { return v.first() == '[' || v.isObject() }

// IsNumber reports whether v is an Int or a Float.
func (v Value) IsNumber() bool { return v.first() == '-' || isDigit(v.first()) }

func (v Value) isObject() bool { return v.first() == '{' }

// inner returns the text between the brackets or quotes.
func (v Value) inner() string { return v.text[1 : len(v.text)-1] }

// Bool reports whether v is true.
func (v Value) Bool() bool { return v.first() == 't' }

// Size returns the length of the canonical text, in constant time.
func (v Value) Size() int {
	if v.tree != nil {
		return int(v.tree.root.size) + 1
	}
	return len(v.text)
}

// AppendText appends the canonical text.
func (v Value) AppendText(dst []byte) []byte {
	v.pieces(func(s string) bool {
		dst = append(dst, s...)
		return true
	})
	return dst
}

// String returns the canonical text. It allocates only for a container above FlatSize.
func (v Value) String() string {
	if v.tree == nil {
		return v.text
	}
	var b strings.Builder
	b.Grow(v.Size())
	for s := range v.Pieces() {
		b.WriteString(s)
	}
	return b.String()
}

// Pieces yields the canonical text without copying it. No piece ends inside a scalar. Replicas may
// divide the text differently.
func (v Value) Pieces() iter.Seq[string] {
	return func(yield func(string) bool) { v.pieces(yield) }
}

func (v Value) pieces(yield func(string) bool) bool {
	if v.tree == nil {
		return yield(v.text)
	}
	before := v.text[:1]
	return v.tree.root.leaves(0, func(leaf *node, _ int) bool {
		ok := yield(before) && yield(leaf.text) && (leaf.child == nil || leaf.child.value().pieces(yield))
		before = ","
		return ok
	}) && yield(v.text[1:])
}

// Depth returns how deeply containers are nested in v: 0 for a scalar. It reads the whole value.
func (v Value) Depth() (deepest int) {
	if !v.IsContainer() {
		return 0
	}
	depth := 0
	for s := range v.Pieces() {
		for i := 0; i < len(s); i++ {
			switch s[i] {
			case '"':
				i = skipString(s, i) - 1
			case '[', '{':
				depth++
				deepest = max(deepest, depth)
			case ']', '}':
				depth--
			}
		}
	}
	return deepest
}
