package sortcmd

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: sortCommands}

const (
	sortComplexity = "O(N+M*log(M)) where N is the number of elements and M the number returned"
	sortPatterns   = "For the optional BY/GET keyword. It is marked 'unknown' because the key names derive from the content of the key we sort"
	sortStored     = "For the optional STORE keyword. It is marked 'unknown' because the keyword can appear anywhere in the argument array"
)

// sortCommands sort the elements of lists, sets and sorted sets.
var sortCommands = []*call.Command{
	{Write: sortStore, Reading: readingSort, Needs: call.CopyNeeds, Allocates: sortBytes, ByPattern: sortsByPattern, Spec: command.Spec{
		Name: "SORT", Arity: -2, Flags: command.Write | command.DenyOOM | command.MovableKeys,
		ACL: command.Set | command.SortedSet | command.List | command.Dangerous,
		Keys: []command.KeySpec{
			{Flags: command.KeyRO | command.KeyAccess, Pos: 1, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Notes: sortPatterns, Unknown: true},
			{Flags: command.KeyOW | command.KeyUpdate, Notes: sortStored, Unknown: true},
		},
		Extract: sortKeys,
		Group:   "generic", Since: "1.0.0", Complexity: sortComplexity,
		Syntax:  "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA] [STORE destination]",
		Summary: "Sorts the elements of a list, a set or a sorted set, and returns or stores them.",
		Differs: "`ALPHA` compares bytes, as in the C locale.\n" +
			"With `GET`, the command fails if the result would exceed `proto-max-bulk-len`.\n" +
			"Unlike in Redis, an `errno` left over from parsing an earlier number cannot make " +
			"the command fail.\n" +
			"Other commands continue to run while a large value is sorted. They wait, as in " +
			"Redis, if you use `STORE`, or if `BY` or `GET` refers to other keys.",
	}},
	{Read: sortRO, Needs: call.CopyNeeds, Allocates: sortBytes, ByPattern: sortsByPattern, Spec: command.Spec{
		Name: "SORT_RO", Arity: -2, Flags: command.ReadOnly | command.MovableKeys,
		ACL: command.Set | command.SortedSet | command.List | command.Dangerous,
		Keys: []command.KeySpec{
			{Flags: command.KeyRO | command.KeyAccess, Pos: 1, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Notes: sortPatterns, Unknown: true},
		},
		Extract: func([][]byte) ([]int, bool) { return []int{1}, true },
		Group:   "generic", Since: "7.0.0", Complexity: sortComplexity,
		Syntax:  "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]",
		Summary: "Sorts the elements of a list, a set or a sorted set and returns them.",
		Differs: "A small sorted set keeps its compact encoding.",
	}},
}

// sortKeys returns the positions of the source key and the last STORE destination. It skips options
// exactly as parseSortQuery does, so that the command cannot write any other key. Redis's key
// extraction instead mistakes the argument of STORE for the next option.
func sortKeys(args [][]byte) ([]int, bool) {
	stored := 0
	for i := 2; i < len(args); i++ {
		switch a, more := args[i], len(args)-i-1; {
		case call.IsWord(a, "LIMIT") && more >= 2:
			i += 2
		case call.IsWord(a, "STORE") && more >= 1:
			i++
			stored = i
		case call.IsWord(a, "BY") && more >= 1, call.IsWord(a, "GET") && more >= 1:
			i++
		}
	}
	if stored == 0 {
		return []int{1}, true
	}
	return []int{1, stored}, true
}

// sortReading is the read that replaces SORT without STORE. It still needs a log entry for a
// compact sorted set, because sorting changes the encoding.
var sortReading = &call.Command{
	Read: sortWithoutStore, Allocates: sortBytes, ByPattern: sortsByPattern,
	Logged: &call.Command{Write: sortStore, Allocates: sortBytes, ByPattern: sortsByPattern},
}

func init() {
	sortReading.Spec = sortCommands[0].Spec
	sortReading.Logged.Spec = sortCommands[0].Spec
}

// readingSort returns sortReading unless args have STORE. See call.Command.Reading.
func readingSort(args [][]byte) *call.Command {
	if keys, _ := sortKeys(args); len(keys) > 1 {
		return nil
	}
	return sortReading
}

// sortQuery holds the options of SORT.
type sortQuery struct {
	by          *sortPattern // Nil means sort by the elements themselves.
	unsorted    bool         // A BY pattern has no "*".
	gets        []sortPattern
	alpha, desc bool
	offset      int64 // A negative offset counts as 0.
	count       int64 // A negative count means no limit.
	store       []byte
}

// parseSortQuery parses the options, or writes the error.
func parseSortQuery(c *call.ReadCall, readOnly bool) (q sortQuery, ok bool) {
	q.count = -1
	for i := 2; i < len(c.Args); i++ {
		switch a, more := c.Args[i], len(c.Args)-i-1; {
		case call.IsWord(a, "ASC"):
			q.desc = false
		case call.IsWord(a, "DESC"):
			q.desc = true
		case call.IsWord(a, "ALPHA"):
			q.alpha = true
		case call.IsWord(a, "LIMIT") && more >= 2:
			if q.offset, ok = c.IntArg(i + 1); !ok {
				return q, false
			}
			if q.count, ok = c.IntArg(i + 2); !ok {
				return q, false
			}
			i += 2
		case call.IsWord(a, "STORE") && more >= 1 && !readOnly:
			i++
			q.store = c.Args[i]
		case call.IsWord(a, "BY") && more >= 1:
			i++
			p := newSortPattern(c.Args[i])
			q.by = &p
			if p.star < 0 {
				q.unsorted = true // A later BY does not reset this.
			} else if c.Clustered() {
				c.Error(errSortBy)
				return q, false
			} else if !c.MayReadAllKeys() {
				c.Error(errSortByUser)
				return q, false
			}
		case call.IsWord(a, "GET") && more >= 1:
			if c.Clustered() {
				c.Error(errSortGet)
				return q, false
			}
			if !c.MayReadAllKeys() {
				c.Error(errSortGetUser)
				return q, false
			}
			i++
			q.gets = append(q.gets, newSortPattern(c.Args[i]))
		default:
			c.Error(call.ErrSyntax)
			return q, false
		}
	}
	return q, true
}

// sortPattern is a BY or GET pattern. It maps an element to a string key, or with "->" to a hash
// field. "#" selects the element itself.
type sortPattern struct {
	text  []byte
	self  bool
	star  int // The index of "*". If it is negative, the pattern names no key.
	arrow int // The index of "->", or len(text) if there is no field.
}

// newSortPattern parses a pattern. "*" and "->" have no special meaning after a zero byte.
func newSortPattern(text []byte) sortPattern {
	seen := beforeNUL(text)
	p := sortPattern{text: text, self: string(seen) == "#", arrow: len(text)}
	if p.star = bytes.IndexByte(seen, '*'); p.star >= 0 {
		suffix := seen[p.star+1:]
		if i := bytes.Index(suffix, []byte("->")); i >= 0 && i+2 < len(suffix) {
			p.arrow = p.star + 1 + i
		}
	}
	return p
}

// appendKey appends the key that the pattern names for an element.
func (p *sortPattern) appendKey(dst, element []byte) []byte {
	dst = append(append(dst, p.text[:p.star]...), element...)
	return append(dst, p.text[p.star+1:p.arrow]...)
}

// field returns the field of the hash, or nil if the pattern means a string.
func (p *sortPattern) field() []byte {
	if p.arrow == len(p.text) {
		return nil
	}
	return p.text[p.arrow+2:]
}

// sortsByPattern reports whether SORT may have a BY or GET pattern.
func sortsByPattern(args [][]byte) bool {
	return slices.ContainsFunc(args[2:], func(a []byte) bool { return call.IsWord(a, "BY") || call.IsWord(a, "GET") })
}
