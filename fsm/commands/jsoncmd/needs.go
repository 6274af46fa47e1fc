package jsoncmd

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
	"github.com/quorate/quorate/rules"
)

// This file estimates the memory of JSON writes, so that one that would exhaust the process can be
// refused in advance. A path such as $..a can match, and so change, many places in a document.
//
// There are two estimates. needs covers what the document gains: a write to many matches stores its
// arguments many times. rewrites covers the temporary memory for the changed parts of the document.
//
// Every JSON command has a budget of steps (jsonpath.Budget), and pays for each copy of a value with
// some of them. The budget thus caps the copies, and needs applies the same cap. Counting the matches
// costs an extra evaluation of the path, so that is skipped for short values, for which the cap is
// low enough.

const shortValue = 32

// longValue is the size from which the memory for parsing counts.
const longValue = 4 << 10

func mayNeed(args [][]byte) bool {
	return len(args) > 3 && (mayMultiply(args[2], args[3:]) || totalSize(args[3:]) >= longValue)
}

// allocates implements call.Command.Allocates. It adds to Needs what the values gain by being
// parsed.
func allocates(c *call.ReadCall, cmd *call.Command) int64 {
	copied := cmd.Needs(c, cmd)
	if !c.Level().Has(rules.CountedMemory) {
		return copied
	}
	size, growth := totalSize(c.Args[3:]), totalGrowth(c.Args[3:])
	return copied + growth + (size+growth)/8 + min(copied*(growth*16/size)/16, mostCopied)
}

// mostCopied is the number of bytes that a whole budget can copy.
const mostCopied = 10_000_000 * copiedBytesPerStep

func totalGrowth(values [][]byte) (growth int64) {
	for _, v := range values {
		growth += int64(jsondoc.Growth(v))
	}
	return growth
}

// parsingBytes returns the temporary memory for parsing a command's values: their canonical text,
// and a hash of each name. JSON.MSET also keeps a table of its keys. JSON.ARRAPPEND and
// JSON.ARRINSERT keep all parsed values while they copy them into the array.
func parsingBytes(c *call.ReadCall) (size int64) {
	const nameBytes, stagedBytes = 16, 128
	for _, v := range c.Args[min(3, len(c.Args)):] {
		if len(v) >= longValue {
			size = max(size, int64(len(v))+int64(jsondoc.Growth(v))+nameBytes*int64(bytes.Count(v, []byte(`":`))))
		}
	}
	for i := 1; i < len(c.Args) && call.IsWord(c.Args[0], "JSON.MSET"); i += 3 {
		size += int64(len(c.Args[i])) + stagedBytes
	}
	if len(c.Args) > 4 && (call.IsWord(c.Args[0], "JSON.ARRAPPEND") || call.IsWord(c.Args[0], "JSON.ARRINSERT")) {
		size += totalSize(c.Args[3:]) + totalGrowth(c.Args[3:])
	}
	return size
}

func mayMultiply(path []byte, values [][]byte) bool {
	return mayMatchMany(path) && totalSize(values) > shortValue
}

func mayMatchMany(path []byte) bool {
	return bytes.ContainsAny(path, "*?,:") || bytes.Contains(path, []byte(".."))
}

func totalSize(values [][]byte) (size int64) {
	for _, v := range values {
		size += int64(len(v)) + 1
	}
	return size
}

func needs(c *call.ReadCall, _ *call.Command) int64 {
	return copiedBytes(c, c.Args[1], c.Args[2], c.Args[3:], new(jsonpath.Budget))
}

func msetNeeds(c *call.ReadCall, _ *call.Command) (size int64) {
	var b jsonpath.Budget
	for i := 1; i+2 < len(c.Args); i += 3 {
		size += copiedBytes(c, c.Args[i], c.Args[i+1], c.Args[i+2:i+3], &b)
	}
	return size
}

// copiedBytes estimates how much is written to the matches after the first, until b is exhausted.
func copiedBytes(c *call.ReadCall, key, path []byte, values [][]byte, b *jsonpath.Budget) int64 {
	if !mayMultiply(path, values) {
		return 0
	}
	p, err := jsonpath.Parse(string(path))
	e := c.Peek(key)
	if err != nil || e == nil || e.ObjectType() != objectType {
		return 0
	}
	matches := p.Count(e.Object().(*document).root, b)
	before := b.Spent()
	b.Spend(max(matches-1, 0) * totalSize(values) / copiedBytesPerStep)
	return (b.Spent() - before) * copiedBytesPerStep
}

// rewrites implements call.Command.Rewrites. A document is an immutable tree whose leaves are runs
// of its text, and a change copies the leaf that it touches. The old leaves remain until the command
// ends. At worst, each match, and each member of a merge patch, is in a leaf of its own.
func rewrites(c *call.ReadCall) (size int64) {
	const matchBytes = 256
	smallDocument := 256 << 10
	if c.Level().Has(rules.CountedMemory) {
		smallDocument, size = 4<<10, parsingBytes(c)
	}
	var b jsonpath.Budget
	for i := 1; i+1 < len(c.Args) && (i == 1 || call.IsWord(c.Args[0], "JSON.MSET")); i += 3 {
		e := c.Peek(c.Args[i])
		if e == nil || e.ObjectType() != objectType {
			continue
		}
		members := 1
		if call.IsWord(c.Args[0], "JSON.MERGE") {
			members = max(bytes.Count(c.Args[3], []byte(`":`)), 1)
		}
		if members == 1 && !mayMatchMany(c.Args[i+1]) {
			continue
		}
		if e.MemUsage() < smallDocument {
			size += int64(e.MemUsage())
		} else if p, err := jsonpath.Parse(string(c.Args[i+1])); err == nil {
			matches := p.Count(e.Object().(*document).root, &b) // The handler reports errors.
			size += min(int64(e.MemUsage()), min(matches*int64(members), math.MaxInt32)*jsondoc.FlatSize) + matches*matchBytes
		}
	}
	return size
}

// namesRoot reports whether JSON.DEL deletes the whole key.
func namesRoot(c *call.ReadCall) bool {
	return len(c.Args) == 2 || string(c.Args[2]) == "$" || string(c.Args[2]) == "."
}
