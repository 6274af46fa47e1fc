package jsoncmd

import (
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// If a function of this file returns false, it has written the error reply.

// A path is a parsed path argument.
type path struct {
	*jsonpath.Path
	text []byte
}

var defaultPath = []byte(".")

// pathArg parses argument i. If there is no such argument, the path is the legacy root.
func pathArg(c *call.ReadCall, i int) (path, bool) {
	text := defaultPath
	if i < len(c.Args) {
		text = c.Args[i]
	}
	c.AddWork(int64(len(text)))
	p, err := jsonpath.Parse(string(text))
	return path{p, text}, !failed(c, err)
}

func valueArg(c *call.ReadCall, i int) (jsondoc.Value, bool) {
	c.AddWork(int64(len(c.Args[i]) / copiedBytesPerStep))
	v, err := jsondoc.Parse(c.Args[i])
	return v, !failed(c, err)
}

// kindArg parses a value that must have the given kind.
func kindArg(c *call.ReadCall, i int, kind jsondoc.Kind) (jsondoc.Value, bool) {
	v, ok := valueArg(c, i)
	if ok && !hasKind(v, kind) {
		c.Error("ERR expected a JSON " + kind.String() + " but found " + v.Kind().String())
		return v, false
	}
	return v, ok
}

// anyKind stands for values of all kinds, and jsondoc.Float for all numbers.
const anyKind = jsondoc.Null

func hasKind(v jsondoc.Value, kind jsondoc.Kind) bool {
	return kind == anyKind || kind == jsondoc.Float && v.IsNumber() || v.Kind() == kind
}

// indexArg parses an optional array index, and clamps it to a magnitude that no array reaches.
func indexArg(c *call.ReadCall, i, otherwise int) (int, bool) {
	if i >= len(c.Args) {
		return otherwise, true
	}
	n, ok := c.IntArg(i)
	return int(min(max(n, -jsondoc.MaxSize), jsondoc.MaxSize)), ok
}

// atMost checks the number of arguments, including the command's name.
func atMost(c *call.ReadCall, n int) bool {
	if len(c.Args) > n {
		c.Error(call.ErrArity(strings.ToLower(string(c.Args[0]))))
	}
	return len(c.Args) <= n
}
