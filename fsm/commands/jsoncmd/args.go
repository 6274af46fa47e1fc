package jsoncmd

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
	"github.com/quorate/quorate/rules"
)

// This file parses the arguments that JSON.* commands share: paths, JSON values and array indexes.
//
// If a parsing function of this file returns false, it has written the error reply.

// A path is a parsed path argument.
type path struct {
	*jsonpath.Path
	text []byte
}

var defaultPath = []byte(".")

// computedPath recognizes the expressions that Redis 8.10 allows in paths.
var computedPath = regexp.MustCompile(`^[(-]| [-+*/%] |~$|!!|-[@$]|[=?(] ?[[{]`)

// pathArg parses argument i. If there is no such argument, the path is the legacy root.
func pathArg(c *call.ReadCall, i int) (path, bool) {
	text := defaultPath
	if i < len(c.Args) {
		text = c.Args[i]
	}
	c.AddWork(int64(len(text)))
	p, err := jsonpath.Parse(string(text))
	if err != nil && c.Level().Has(rules.SearchAsInRedis) && computedPath.Match(text) {
		err = fmt.Errorf("%w; arithmetic, ~, !!, and array and object literals are not supported in paths", err)
	}
	return path{p, text}, !failed(c, err)
}

func valueArg(c *call.ReadCall, i int) (jsondoc.Value, bool) {
	c.AddWork(int64(len(c.Args[i]) / copiedBytesPerStep))
	v, err := jsondoc.Parse(c.Args[i])
	if err != nil && c.Level().Has(rules.SearchAsInRedis) && bytes.HasPrefix(c.Args[i], []byte("\ufeff")) {
		err = fmt.Errorf("%w: remove the byte order mark (BOM) from the start of the text", err)
	}
	return v, !failed(c, err)
}

// formatAt returns the name that follows the option FORMAT at argument i, or "". Before any other
// word, FORMAT is a legacy path.
func formatAt(c *call.ReadCall, i int) string {
	if i+1 < len(c.Args) && call.IsWord(c.Args[i], "FORMAT") && c.Level().Has(rules.SearchAsInRedis) {
		for _, name := range []string{"STRING", "STRINGS", "EXPAND", "EXPAND1", "JSON", "BSON"} {
			if call.IsWord(c.Args[i+1], name) {
				return name
			}
		}
	}
	return ""
}

// refusesFormat replies with an error if argument i is the option FORMAT.
func refusesFormat(c *call.ReadCall, i int) bool {
	name := formatAt(c, i)
	if name != "" {
		c.Error("ERR FORMAT " + name + " is not supported: omit the option to use JSON text")
	}
	return name != ""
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
