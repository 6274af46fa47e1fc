package script

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// metered returns the reply of a script in a sandbox, with the steps and bytes that it has used.
func metered(box *sandbox, source string) string {
	p, err := luavm.Compile(source, "@user_script")
	if err != nil {
		return err.Error()
	}
	c, w := newCall(), &resp.Writer{Proto: 2}
	c.Steps, c.Bytes = 200_000, 4<<20
	box.runScript(p, "sha", c, w)
	return fmt.Sprintf("%q, %d steps, %d bytes", w.Buf, box.state.StepsUsed(), box.state.BytesUsed())
}

func meteredScripts(t testing.TB) []string {
	all := snippets(t)
	for _, c := range runaway {
		all = append(all, c.source)
	}
	return append(all,
		"local t = {} for i = 1, 50 do t[{}] = i t[i * 3] = i t[function() end] = i end return {#t, tostring(next(t))}",
		"return {tostring(0/0), tostring(-(0/0)), tostring(math.huge - math.huge), 2^63, -2^64, bit.tobit(1e300)}",
		"local x = 0.1 for i = 1, 1000 do x = (x * 3.7 + 0.3) % 1.3 + math.sin(x) ^ 2.5 end return ('%.17g'):format(x)",
		"return {math.random(1e6), ('%d %x %c'):format(1e30, -1, 300), tostring(os.clock())}",
	)
}

// TestRunsAreIndependent checks that a replica that has just started, and so has a new sandbox,
// computes and charges the same as one that has run other scripts before.
func TestRunsAreIndependent(t *testing.T) {
	used := newSandbox()
	for _, source := range meteredScripts(t) {
		if got, want := metered(used, source), metered(newSandbox(), source); got != want {
			t.Errorf("%.1000s\nused sandbox: %.300s\n new sandbox: %.300s", source, got, want)
		}
	}
}

// TestChecksum pins the replies and charges of many scripts, on every architecture. Both are part of
// the effect of a log entry: once the feature level is released, a change needs a new level.
//
//	GOARCH=arm64 go test -exec qemu-aarch64 ./fsm/script
func TestChecksum(t *testing.T) {
	const want = "147605ba24a67dfb"
	sum, box := sha256.New(), newSandbox()
	for _, source := range meteredScripts(t) {
		fmt.Fprintln(sum, metered(box, source))
	}
	if got := fmt.Sprintf("%x", sum.Sum(nil)[:8]); got != want {
		t.Errorf("the checksum is %s, want %s", got, want)
	}
}

func TestLibraryStateIsReset(t *testing.T) {
	lib, err := NewLibrary(`#!lua name=lib
		local n, t, meta = 0, {0}, {}
		redis.register_function('upvalue', function() n = n + 1 return n end)
		redis.register_function('element', function() t[1] = t[1] + 1 return t[1] end)
		redis.register_function('field', function() t.x = (t.x or 0) + 1 return t.x end)
		redis.register_function('insert', function() table.insert(t, 1) return #t - 1 end)
		redis.register_function('metatable', function()
			local before = getmetatable(t)
			setmetatable(t, meta)
			return before and 2 or 1
		end)`)
	if err != nil {
		t.Fatal(err)
	}
	var in Interpreter
	functions, err := in.Load(lib, rules.Newest, nil)
	if err != nil || len(functions) != 5 {
		t.Fatalf("%d functions: %v", len(functions), err)
	}
	for _, f := range functions {
		w := &resp.Writer{Proto: 2}
		for range 3 {
			in.CallFunction(f, newCall(), w)
		}
		if got := string(w.Buf); got != strings.Repeat(":1\r\n", 3) {
			t.Errorf("%s: got %q", f.Name, got)
		}
	}
}

// FuzzScript compiles and runs any source. It must not panic, and must not depend on earlier runs.
func FuzzScript(f *testing.F) {
	for _, source := range meteredScripts(f) {
		if _, snippet, ok := strings.Cut(source, "results(pcall(function()\n"); ok {
			source = strings.TrimSuffix(snippet, "\nend))")
		}
		if len(source) < 1000 {
			f.Add(source)
		}
	}
	first, second := newSandbox(), newSandbox()
	f.Fuzz(func(t *testing.T, source string) {
		metered(first, "return cjson.decode('[1]')")
		if a, b := metered(first, source), metered(second, source); a != b {
			t.Errorf("two runs differ:\n%.300s\n%.300s", a, b)
		}
	})
}
