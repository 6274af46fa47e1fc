package lua51

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/stdlib"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// limits are generous, but end a file that loops forever.
var limits = luavm.Limits{Steps: 1 << 30, Bytes: 2 << 30}

// prelude defines what the suite needs to report its progress and to generate data, and a helper
// for checks. Of the debug library there is only the current line, so that the suite's test of line
// endings can run.
const prelude = `
local random, line = ...
function print() end
function stat() end
os = {clock = function() return 0 end}
debug = {getinfo = function(level) return {currentline = line(level + 1)} end}
function math.random(n) return n and math.floor(random() * n) + 1 or random() end

function yields(f)
	local co, values = coroutine.create(f), {}
	while coroutine.status(co) ~= "dead" do
		local ok, value = coroutine.resume(co)
		if not ok then error(value, 0) end
		values[#values + 1] = value
	end
	return table.concat(values, ",")
end`

// TestSuite runs each file without its skipped sections.
func TestSuite(t *testing.T) {
	dir := suiteDir(t)
	paths, err := filepath.Glob(filepath.Join(dir, "*.lua"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		name := filepath.Base(path)
		if reason, ok := skippedFiles[name]; ok {
			t.Run(name, func(t *testing.T) { t.Skip(reason) })
		} else if !slices.ContainsFunc(files, func(f file) bool { return f.name == name }) {
			t.Errorf("%s is neither run nor skipped: add it to files or skippedFiles", name)
		}
	}
	for _, f := range files {
		t.Run(f.name, func(t *testing.T) {
			lines := readLines(t, dir, f.name)
			blank(t, lines, f.skips)
			assertions := run(t, f, strings.Join(lines, "\n"))
			t.Logf("%d assertions", assertions)
			if assertions == 0 {
				t.Error("no assertion ran")
			}
		})
	}
}

// TestRandom runs the suite's test of math.random as a script. The globals that it uses become
// local variables.
func TestRandom(t *testing.T) {
	lines := readLines(t, suiteDir(t), "math.lua")
	start, end, ok := randomSection.find(lines, 0)
	if !ok {
		t.Fatal("math.lua has no test of math.random")
	}
	s, err := script.New("local flag, check, count = false, assert, 0 " +
		"local function assert(v) count = count + 1 check(v) end " +
		"local function eq(x, y, margin) return math.abs(x - y) <= margin end" +
		strings.Repeat("\n", start) + strings.Join(lines[start:end], "\n") + "\nreturn count")
	if err != nil {
		t.Fatal(err)
	}
	w := resp.Writer{Proto: 2}
	new(script.Interpreter).Run(s, &script.Call{Level: rules.LuaEngine, Limits: limits}, &w)
	reply := string(w.Buf)
	assertions, err := strconv.Atoi(strings.Trim(reply, ":\r\n"))
	if err != nil || assertions == 0 {
		t.Fatalf("got %q, want a positive number of assertions", reply)
	}
	t.Logf("%d assertions", assertions)
}

// suiteDir returns the directory that contains the suite's files.
func suiteDir(t *testing.T) string {
	if dir := os.Getenv("LUA_SUITE"); dir != "" {
		return dir
	}
	const module = "github.com/yuin/gopher-lua"
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	dir := strings.TrimSpace(string(out))
	if err != nil || dir == "" {
		t.Fatalf("cannot find %s (error: %v): run go mod download, or set LUA_SUITE", module, err)
	}
	return filepath.Join(dir, "_lua5.1-tests")
}

// readLines returns the lines of a file of the suite.
func readLines(t *testing.T, dir, name string) []string {
	source, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(string(source), "\n")
}

// find returns the section as the range lines[start:end]. The search begins at the index from.
func (k skip) find(lines []string, from int) (start, end int, ok bool) {
	search := func(from int, text string) int {
		for from < len(lines) && !strings.Contains(lines[from], text) {
			from++
		}
		return from
	}
	start = search(from, k.first)
	end = search(start, k.last) + 1 + k.after
	return start - k.before, end, end <= len(lines)
}

// blank empties the skipped lines, so that the other lines keep their numbers.
func blank(t *testing.T, lines []string, skips []skip) {
	from := 0
	for _, k := range skips {
		start, end, ok := k.find(lines, from)
		if ok {
			t.Logf("lines %d-%d skipped: %s", start+1, end, k.reason)
			clear(lines[start:end])
			from = end
		} else if !k.optional {
			t.Fatalf("no section from %q to %q after line %d", k.first, k.last, from)
		}
	}
}

// run runs a file on a new State, and returns the number of calls to assert.
func run(t *testing.T, f file, source string) (assertions int) {
	s := luavm.NewState()
	stdlib.Open(s)
	countAssertions(s, &assertions)
	s.End()
	s.Begin(luavm.Script, limits, nil)
	defer s.End()

	compile := func(source, name string) luavm.Value {
		p, err := luavm.Compile(source, "@"+name)
		if err != nil {
			t.Fatal(err)
		}
		return s.NewChunk(p).Value()
	}
	check := f.check
	if check == "" {
		check = "chunk() or true"
	}
	failure := luavm.Try(func() {
		s.Call1(compile(prelude, "prelude"), newRandom(s), s.NewNative(currentLine).Value())
		driver := compile("local chunk = ... return "+check, "check")
		if !s.Call1(driver, compile(source, f.name)).Truthy() {
			t.Errorf("wrong results: %s is false", check)
		}
	})
	if failure != nil {
		t.Error(describe(s, failure))
	}
	return assertions
}

// countAssertions wraps the engine's assert in a function that counts its calls.
func countAssertions(s *luavm.State, count *int) {
	assert := s.Globals.Get(luavm.String("assert"))
	s.Globals.SetField("assert", s.NewNative(func(s *luavm.State) int {
		*count++
		s.Insert(1, assert)
		if err := s.ProtectedCall(s.Top()-1, nil); err != nil {
			if err.Abort != nil {
				panic(err)
			}
			s.Errorf("%s", err.Value.Str()) // adds the position, which the wrapper has hidden
		}
		return s.Top()
	}).Value())
}

// newRandom returns a Lua function that generates the same numbers in [0, 1) in every run.
func newRandom(s *luavm.State) luavm.Value {
	r := rand.New(rand.NewPCG(5, 1))
	next := func(s *luavm.State) int { return s.Return(luavm.Number(r.Float64())) }
	return s.NewNative(next).Value()
}

// currentLine is a Lua function that returns the line that is running at a level of the stack.
func currentLine(s *luavm.State) int {
	p, _ := s.Position(s.CheckInt(1))
	return s.Return(luavm.Int(p.Line))
}

// describe returns an error's message and the innermost calls that were in progress.
func describe(s *luavm.State, failure *luavm.Error) string {
	text, _ := failure.Value.Text()
	if failure.Abort != nil {
		text = failure.Where.Prefix() + failure.Abort.Error()
	}
	for level := range 10 {
		if p, ok := s.Position(level); ok && p.Line > 0 {
			text += fmt.Sprintf("\n\tat %s:%d", p.Source, p.Line)
		}
	}
	return text
}
