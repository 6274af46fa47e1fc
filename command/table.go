package command

import (
	"fmt"
	"slices"
	"sort"
	"strings"
)

// Table finds commands by name. It is built once and read by many.
type Table[E any] struct {
	places []*Node[E] // a hash table by name, of which at least three of four places are free
	count  int        // of commands there
	sorted []*Node[E]
	names  Names // nil: clients call all commands by their own names
}

// Node is one command or subcommand of a table with what its owner attached.
type Node[E any] struct {
	Spec *Spec
	Item E // the handler, of whatever type the table's owner uses
	subs map[string]*Node[E]
}

// NewTable returns an empty table.
func NewTable[E any]() *Table[E] { return &Table[E]{places: make([]*Node[E], 64)} }

// Add enters a command. It panics on a name that is there already: the table
// is written by programmers, not by clients.
func (t *Table[E]) Add(spec *Spec, item E) *Node[E] {
	if t.Find([]byte(spec.Name)) != nil || spec.Name != strings.ToUpper(spec.Name) {
		panic(fmt.Sprintf("command table: %q is entered twice or not in upper case", spec.Name))
	}
	n := &Node[E]{Spec: spec, Item: item}
	at := sort.Search(len(t.sorted), func(i int) bool { return t.sorted[i].Spec.Name > spec.Name })
	t.sorted = slices.Insert(t.sorted, at, n)
	if t.count++; 4*t.count > len(t.places) {
		small := t.places
		t.places = make([]*Node[E], 2*len(small))
		for _, other := range small {
			if other != nil {
				t.place(other)
			}
		}
	}
	t.place(n)
	return n
}

// AddSub enters a subcommand under a container.
func (n *Node[E]) AddSub(spec *Spec, item E) *Node[E] {
	if n.subs == nil {
		n.subs = map[string]*Node[E]{}
	}
	if _, taken := n.subs[spec.Name]; taken {
		panic(fmt.Sprintf("command table: %s %s is entered twice", n.Spec.Name, spec.Name))
	}
	spec.parent = n.Spec
	n.Spec.Subs = append(n.Spec.Subs, spec)
	s := &Node[E]{Spec: spec, Item: item}
	n.subs[spec.Name] = s
	return s
}

// IsContainer reports whether the command has subcommands.
func (n *Node[E]) IsContainer() bool { return len(n.subs) > 0 }

// Sub finds a subcommand by name in any case, or returns nil.
func (n *Node[E]) Sub(name []byte) *Node[E] {
	var buf [maxOwn]byte
	up, ok := upper(buf[:0], name)
	if !ok {
		return nil
	}
	return n.subs[string(up)]
}

// Rename has clients call commands by these names. Commands that have none any more aren't in
// All, but Find still knows them, for this server itself.
func (t *Table[E]) Rename(names Names) {
	t.names = names
	callable := map[string]bool{}
	for _, original := range names {
		callable[original] = true
	}
	var left []*Node[E]
	for _, n := range t.sorted {
		if _, renamed := names[n.Spec.Name]; !renamed || callable[n.Spec.Name] {
			left = append(left, n)
		}
	}
	t.sorted = left
}

// Renamed reports whether clients call any command by another name than its own.
func (t *Table[E]) Renamed() bool { return len(t.names) > 0 }

// Called finds the command that clients call by name, in any case, or returns nil. Without
// renamed commands it costs what Find does.
func (t *Table[E]) Called(name []byte) *Node[E] {
	if original, renamed := t.names.Original(name); renamed {
		return t.Find([]byte(original))
	}
	return t.Find(name)
}

// Find finds a command by its own name in any case, or returns nil. It doesn't allocate. Every command is looked up, and to write its name in
// upper case and then have a map hash that took twice as long as this.
func (t *Table[E]) Find(name []byte) *Node[E] {
	if len(name) > maxOwn {
		return nil
	}
	for i := foldedHash(name); ; i++ {
		n := t.places[i&uint32(len(t.places)-1)]
		if n == nil || sameFolded(n.Spec.Name, name) {
			return n
		}
	}
}

// place enters a command into places, where there is room.
func (t *Table[E]) place(n *Node[E]) {
	i := foldedHash([]byte(n.Spec.Name))
	for t.places[i&uint32(len(t.places)-1)] != nil {
		i++
	}
	t.places[i&uint32(len(t.places)-1)] = n
}

// maxOwn is longer than the name of any command. What clients send as one can have any length.
const maxOwn = 64

// foldedHash is the same for a name in any case.
func foldedHash(name []byte) (h uint32) {
	for _, c := range name {
		h = h*31 + uint32(c&^0x20)
	}
	return h ^ h>>11
}

// sameFolded reports whether name is upper, which is in upper case, in any case.
func sameFolded(upper string, name []byte) bool {
	if len(upper) != len(name) {
		return false
	}
	for i, c := range name {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if upper[i] != c {
			return false
		}
	}
	return true
}

// All returns the commands that clients can call, by their own names. The slice is the table's own.
func (t *Table[E]) All() []*Node[E] { return t.sorted }

// upper appends name in upper case; no command has a name as long as buf.
func upper(buf, name []byte) ([]byte, bool) {
	if len(name) > cap(buf) {
		return nil, false
	}
	for _, c := range name {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		buf = append(buf, c)
	}
	return buf, true
}
