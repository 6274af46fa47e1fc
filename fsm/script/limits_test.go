package script

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/resp"
)

var (
	steps  = luavm.ErrSteps.Error()
	memory = luavm.ErrMemory.Error()
)

// runaway are scripts that must end with an error that contains the given text.
var runaway = []struct{ source, want string }{
	{"while true do end", steps},
	{"repeat until false", steps},
	{"local function f() return f() end f()", steps},
	{"while true do pcall(function() while true do end end) end", steps},
	{"xpcall(function() while true do end end, function() while true do end end)", steps},
	{"while true do coroutine.resume(coroutine.create(function() while true do end end)) end", steps},
	{"for _ in function() return 1 end do end", steps},
	{"load(function() while true do end end)", steps},
	{"return ('a'):rep(40):find(('a*'):rep(40) .. 'b')", steps},
	{"local s = ('a'):rep(1e6) while true do s:find('b', 1, true) end", steps},
	{"local t = {} for i = 1, 1e4 do t[i] = i end while true do table.insert(t, 1, table.remove(t, 1)) end", steps},
	{"local t = {} for i = 1, 1e4 do t[i] = i end while true do table.sort(t) end", steps},
	{"local s = 'x' while true do s = s .. s end", memory},
	{"return ('x'):rep(2^31 - 1)", memory},
	{"return ('x'):rep(1e5):gsub('.', ('y'):rep(1e5))", memory},
	{"local t = {} while true do t = {t} end", memory},
	{"local s = ('x'):rep(1e6) local t = {} for i = 1, 1e3 do t[i] = s end return table.concat(t)", memory},
	{"local s = ('x'):rep(1e6) local t = {} for i = 1, 1e3 do t[i] = s end return t", memory},
	{"local t = {} for i = 1, 60 do t = {t, t} end return t", "than a script may take"},
	{"local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)", "than a script may take"},
	{"local t = {} for i = 1, 15 do t = {t, t, t, t, t} end return cmsgpack.pack(t)", "than a script may take"},
	{"return struct.pack('c2000000000', ('x'):rep(10))", "too short"},
	{`return cmsgpack.unpack('\221\127\255\255\255')`, "Missing bytes"},
	{"local function f() return 1 + f() end f()", "stack overflow"},
	{"local t = setmetatable({}, {__index = function(t, k) return t[k] end}) return t.x", "C stack overflow"},
	{"local function f() return coroutine.wrap(f)() end f()", "C stack overflow"},
	{"local function f() return (('a'):gsub('a', f)) end f()", "C stack overflow"},
	{"local function f() table.sort({1, 2}, f) end f()", "C stack overflow"},
	{"local function f() local first = true return assert(load(function() if first then first = false return ('('):rep(150) end f() end)) end f()", "script"},
	{"local t = {} setmetatable(t, {__index = t}) return t.x", "loop in gettable"},
	{"return unpack({}, 1, 1e8)", "too many results"},
	{"return cjson.decode(('['):rep(1e6))", "too many nested"},
	{"cjson.decode_max_depth(2e9) return cjson.decode(('['):rep(1e6))", "too many nested"},
	{"cjson.encode_max_depth(2e9) local t = {} t[1] = t return cjson.encode(t)", "excessive nesting"},
	{`return cmsgpack.unpack(('\145'):rep(1e6))`, "stack overflow"},
	{"return ('a'):rep(3e5):find(('a?'):rep(3e5))", "pattern too complex"},
	{"return " + strings.Repeat("(", 100_000), "too many syntax levels"},
	{"return " + strings.Repeat("{", 100_000), "too many syntax levels"},
	{"return " + strings.Repeat("not ", 100_000) + "1", "too many syntax levels"},
	{strings.Repeat("do ", 100_000), "too many syntax levels"},
	{"return 1" + strings.Repeat(" ", luavm.MaxSource), "larger than 1 MiB"},
}

// TestRunawayScriptsEnd also checks that a failed run leaves nothing behind for the next one.
func TestRunawayScriptsEnd(t *testing.T) {
	var in Interpreter
	for _, c := range runaway {
		got := run(t, &in, c.source, newCall())
		if !strings.HasPrefix(got, "-ERR") || !strings.Contains(got, c.want) {
			t.Errorf("%.100s: got %.200q, want an error with %q", c.source, got, c.want)
		}
		if got := run(t, &in, "return cjson.encode{1}", newCall()); got != bulk("[1]") {
			t.Errorf("after %.100s: got %q", c.source, got)
		}
	}
}

// TestLongChainsCompile covers constructs that are long but not nested. They have no limit, so the
// compiler must not recurse along them.
func TestLongChainsCompile(t *testing.T) {
	const n = 100_000
	var in Interpreter
	for _, source := range []string{
		"local x = 0 return 7" + strings.Repeat("+x", n),
		"local x = 7 return x" + strings.Repeat(" and x", n),
		"local x if x" + strings.Repeat(" or x", n) + " then else return 7 end",
		"local t = {n = 7} t.t = t return t" + strings.Repeat(".t", n) + ".n",
		"local function f(n) return n or f end return f" + strings.Repeat("()", n) + "(7)",
	} {
		if got := run(t, &in, source, newCall()); got != ":7" {
			t.Errorf("%.60s: got %.200q", source, got)
		}
	}
}

// allocations returns the objects and bytes that a run allocates once the sandbox exists.
func allocations(t *testing.T, source string) (objects, bytes uint64) {
	t.Helper()
	s, err := New(source)
	if err != nil {
		t.Fatal(err)
	}
	var in Interpreter
	var before, after runtime.MemStats
	for range 2 {
		w := &resp.Writer{Proto: 2}
		runtime.ReadMemStats(&before)
		in.Run(s, newCall(), w)
		runtime.ReadMemStats(&after)
		if w.Errors > 0 {
			t.Fatalf("%s: %s", source, w.Buf)
		}
	}
	return after.Mallocs - before.Mallocs, after.TotalAlloc - before.TotalAlloc
}

func TestNumbersDoNotAllocate(t *testing.T) {
	if objects, _ := allocations(t, "local x, t = 0, {0} for i = 1, 1e5 do x = x + i % 7 / 3 t[1] = math.floor(x) end"); objects > 100 {
		t.Errorf("100,000 iterations allocated %d objects", objects)
	}
}

func TestSparseTableIsSmall(t *testing.T) {
	if _, bytes := allocations(t, "local t = {} for i = 1, 100 do t[29450000 + i * 1000] = true end"); bytes > 100<<10 {
		t.Errorf("100 elements allocated %d bytes", bytes)
	}
}

func TestStop(t *testing.T) {
	c := newCall()
	c.Logged, c.Steps, c.Stop = false, 1<<60, new(atomic.Bool)
	c.Stop.Store(true)
	if got := run(t, new(Interpreter), "while true do pcall(error) end", c); !strings.Contains(got, "SCRIPT KILL") {
		t.Errorf("got %q", got)
	}
}

// panickingHost stands for a command with a bug.
type panickingHost struct{ echoHost }

func (panickingHost) Call([][]byte, int, int64) ([]byte, string) { panic("bug") }

// TestHostPanicPassesThrough checks that a script cannot catch a panic, which would hide that a
// command has stopped halfway.
func TestHostPanicPassesThrough(t *testing.T) {
	defer func() {
		if v := recover(); v != "bug" {
			t.Errorf("recovered %v", v)
		}
	}()
	c := newCall()
	c.Host = panickingHost{}
	run(t, new(Interpreter), "coroutine.resume(coroutine.create(function() pcall(redis.pcall, 'x') end))", c)
}
