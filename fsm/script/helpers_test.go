package script

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// echoHost replies to a command with its last argument, which must be a reply in RESP.
type echoHost struct{}

func (echoHost) Call(args [][]byte, _ int, _ int64) ([]byte, string) { return args[len(args)-1], "" }
func (echoHost) Cost([][]byte) int64                                 { return 0 }
func (echoHost) Needs([][]byte) int64                                { return 0 }
func (echoHost) Known([][]byte) bool                                 { return true }
func (echoHost) Permitted([][]byte) bool                             { return true }
func (echoHost) Log(int, string)                                     {}

// newCall returns a call with limits that a test reaches within a fraction of a second.
func newCall(args ...string) *Call {
	c := &Call{Host: echoHost{}, Level: rules.Newest, Logged: true}
	c.Limits = luavm.Limits{Steps: 3_000_000, Bytes: 32 << 20}
	for _, arg := range args {
		c.Args = append(c.Args, []byte(arg))
	}
	return c
}

// run returns the reply of a script without its last line break.
func run(t testing.TB, in *Interpreter, source string, c *Call) string {
	t.Helper()
	s, err := New(source)
	if err != nil {
		t.Fatal(err)
	}
	w := &resp.Writer{Proto: 2}
	if !in.Run(s, c, w) {
		t.Fatalf("%s: abandoned", source)
	}
	return strings.TrimSuffix(string(w.Buf), "\r\n")
}

// bulk returns text as run returns a string.
func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s", len(text), text) }
