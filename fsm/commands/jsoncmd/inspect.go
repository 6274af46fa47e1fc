package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// This file implements the JSON commands that report something about each value that a path
// matches. Each fills in an inspection (read.go). Its measure function charges the work to the
// command's budget, and returns the integer to reply with, or the reply's approximate size if there
// is a reply function. A legacy path is one without the leading $, and has a single result.

// typeOf implements JSON.TYPE key [path].
func typeOf(c *call.ReadCall) {
	if atMost(c, 3) {
		inspection{
			kind: anyKind, noKey: alwaysNull, optional: true, wrapped: true,
			measure: func(v jsondoc.Value, _ *jsonpath.Budget) int { return len(v.Kind().String()) },
			reply:   func(c *call.ReadCall, v jsondoc.Value) { c.BulkString(v.Kind().String()) },
		}.run(c, 1)
	}
}

// strLen implements JSON.STRLEN key [path].
func strLen(c *call.ReadCall) {
	if atMost(c, 3) {
		inspection{kind: jsondoc.String, noKey: nullIfLegacy, measure: stringLength}.run(c, 1)
	}
}

func stringLength(v jsondoc.Value, b *jsonpath.Budget) int {
	b.Scan(v.Size())
	return v.StrLen()
}

// arrLen implements JSON.ARRLEN key [path].
func arrLen(c *call.ReadCall) {
	if atMost(c, 3) {
		inspection{kind: jsondoc.Array, noKey: nullIfLegacy, measure: length}.run(c, 1)
	}
}

// objLen implements JSON.OBJLEN key [path].
func objLen(c *call.ReadCall) {
	if atMost(c, 3) {
		inspection{kind: jsondoc.Object, noKey: nullIfLegacy, optional: true, measure: length}.run(c, 1)
	}
}

func length(v jsondoc.Value, b *jsonpath.Budget) int {
	b.Search(v, "")
	return v.Len()
}

// objKeys implements JSON.OBJKEYS key [path].
func objKeys(c *call.ReadCall) {
	if atMost(c, 3) {
		inspection{kind: jsondoc.Object, noKey: nullIfLegacy, optional: true, measure: measureNames, reply: replyNames}.run(c, 1)
	}
}

func measureNames(v jsondoc.Value, b *jsonpath.Budget) (size int) {
	for _, m := range v.Members(0) {
		if size += len(m.Key); !b.Visit(m) {
			break
		}
	}
	return size
}

func replyNames(c *call.ReadCall, v jsondoc.Value) {
	c.Array(v.Len())
	for _, m := range v.Members(0) {
		c.BulkString(m.Key.Name())
	}
}

// respForm implements JSON.RESP key [path].
func respForm(c *call.ReadCall) {
	if atMost(c, 3) {
		inspection{kind: anyKind, noKey: alwaysNull, measure: measureTree, reply: replyTree}.run(c, 1)
	}
}

func measureTree(v jsondoc.Value, b *jsonpath.Budget) int {
	for _, m := range v.Members(0) {
		if !b.Visit(m) || !b.Spend(2) {
			break
		}
		measureTree(m.Value, b)
	}
	return v.Size()
}

func replyTree(c *call.ReadCall, v jsondoc.Value) {
	switch v.Kind() {
	case jsondoc.Null:
		c.Null()
	case jsondoc.Bool:
		c.Simple(v.String())
	case jsondoc.Int, jsondoc.Float:
		if n, ok := v.Int(); ok {
			c.Int(n)
		} else {
			c.Double([]byte(v.String()))
		}
	case jsondoc.String:
		c.BulkString(v.Str())
	case jsondoc.Array:
		c.Array(1 + v.Len())
		c.Simple("[")
	case jsondoc.Object:
		c.Array(1 + 2*v.Len())
		c.Simple("{")
	}
	for _, m := range v.Members(0) {
		if m.Key != "" {
			c.BulkString(m.Key.Name())
		}
		replyTree(c, m.Value)
	}
}

// debugMemory implements JSON.DEBUG MEMORY key [path].
func debugMemory(c *call.ReadCall) {
	if !atMost(c, 4) {
		return
	}
	inspection{
		kind:    anyKind,
		measure: func(v jsondoc.Value, _ *jsonpath.Budget) int { return memUsage(v) },
		noKey: func(c *call.ReadCall, legacy bool) {
			if legacy {
				c.Int(0)
			} else {
				c.Array(0)
			}
		},
	}.run(c, 2)
}

func debugHelp(c *call.ReadCall) {
	c.Help("JSON.DEBUG", "MEMORY <key> [<path>]", "Estimate the memory in bytes of the values at <path>.")
}
