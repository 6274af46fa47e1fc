package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
)

// swap returns 22 on the old engine and 21 on the new one.
const swap = "local a, b = 1, 2 a, b = b, a return a * 10 + b"

func TestEngineFollowsTheEntry(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.LuaEngine - 1
	p.apply(0, p.op("SCRIPT", "LOAD", swap))
	p.apply(0, p.op("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('swap', function() "+swap+" end)"))
	for i, level := range []rules.Level{rules.LuaEngine - 1, rules.LuaEngine, rules.LuaEngine - 1, rules.LuaEngine} {
		p.level = level
		want := ":22\r\n"
		if level.Has(rules.LuaEngine) {
			want = ":21\r\n"
		}
		for _, op := range []Op{p.script(swap, "0"), p.op("EVALSHA", script.SHA1([]byte(swap)), "0"), p.op("FCALL", "swap", "0")} {
			if got := string(p.apply(0, op)); got != want {
				t.Errorf("step %d, %s: got %q, want %q", i, op.Args[0], got, want)
			}
		}
		p.leader = restore(t, snapshot(t, p.leader))
		p.compare()
	}
}

func TestCodeThatNoLongerCompilesIsKept(t *testing.T) {
	const jump = "goto last ::last:: return 1"
	const library = "#!lua name=lib\nredis.register_function('f', function() " + jump + " end)"
	sha := script.SHA1([]byte(jump))
	p := newPair(t, Options{})
	var log string
	p.follower.ScriptLog = func(_ int, text string) { log += text + "\n" }
	p.level = rules.LuaEngine - 1
	p.apply(0, p.op("SCRIPT", "LOAD", jump))
	p.apply(0, p.op("FUNCTION", "LOAD", library))
	if got := string(p.apply(0, p.op("FCALL", "f", "0"))); got != ":1\r\n" {
		t.Fatalf("the old engine replied %q", got)
	}

	p.level = rules.LuaEngine
	for range 2 { // before and after a snapshot
		for _, c := range []struct {
			op   Op
			want string
		}{
			{p.op("FCALL", "f", "0"), "-ERR Error compiling function: user_function:2:"},
			{p.op("EVALSHA", sha, "0"), "-ERR Error compiling script"},
			{p.op("FUNCTION", "LIST", "WITHCODE"), library},
			{p.op("SCRIPT", "SHOW", sha), jump},
			{p.op("FUNCTION", "LOAD", "REPLACE", library), "-ERR Error compiling function"},
		} {
			if got := string(p.apply(0, c.op)); !strings.Contains(got, c.want) {
				t.Errorf("%q: got %q, want %q", c.op.Args, got, c.want)
			}
		}
		p.leader = restore(t, snapshot(t, p.leader))
		p.compare()
	}
	for _, want := range []string{"function library lib is kept", "cached script " + sha + " is kept"} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	}
	p.apply(0, p.op("FUNCTION", "LOAD", "REPLACE", strings.Replace(library, jump, "return 2", 1)))
	if got := string(p.apply(0, p.op("FCALL", "f", "0"))); got != ":2\r\n" {
		t.Errorf("after the correction: %q", got)
	}
}
