package lua51

// Reasons for which the sandbox of redis-server 7.0 cannot run a part of the suite.
const (
	badSyntax  = "is a syntax error in Redis too"
	noBinary   = "Redis does not load binary chunks"
	noDebug    = "Redis has no debug library"
	noEnv      = "Redis has no getfenv or setfenv"
	noIO       = "Redis has no io library"
	noLocale   = "Redis has no os.setlocale"
	noModules  = "Redis has no require, module or package"
	noProxy    = "Redis has no newproxy"
	noTestC    = "needs the C library of a debug build of Lua"
	only32Bits = "expects a 4 GiB string to overflow, which it does only on 32-bit systems"
	unsigned   = "fails in Redis too, where a negative number in another base wraps around"
)

// Reasons for which Quorate differs on purpose.
const (
	noCollector = "scripts cannot observe Quorate's garbage collector"
	noWeak      = "Quorate does not remove entries from weak tables"
)

// skippedFiles maps the files that do not run at all to the reason.
var skippedFiles = map[string]string{
	"all.lua":        "only runs the other files, with dofile and loadfile",
	"api.lua":        noTestC,
	"checktable.lua": noTestC,
	"code.lua":       noTestC,
	"db.lua":         noDebug,
	"files.lua":      noIO,
	"main.lua":       "tests the standalone interpreter",
	"verybig.lua":    noIO,
}

// skip is a range of lines that is blanked. It is identified by text, because line numbers differ
// between copies of the suite.
type skip struct {
	first    string // the first marker, which is searched for after the previous skip
	last     string // the last marker; empty if there is only one
	before   int    // the number of lines to blank before the line of the first marker
	after    int    // the number of lines to blank after the line of the last marker
	reason   string
	optional bool // only some copies have the section
}

// file is a file of the suite that runs.
type file struct {
	name string
	// check is a Lua expression that runs the function chunk, and is true if its results are right.
	// If it is empty, the results are ignored.
	check string
	skips []skip // in the order in which they occur
}

// requireStat loads a function that only reports on tables. The prelude replaces that function.
var requireStat = skip{first: `require "checktable"`, reason: noModules}

// files lists the files that run.
var files = []file{
	{name: "attrib.lua", check: "chunk() == 27", skips: []skip{
		{first: "do --[", last: "end  --]", reason: noModules},
	}},
	{name: "big.lua", check: "yields(chunk) == 'b,a'", skips: []skip{
		{first: "local longs", last: `"overflow"`, reason: only32Bits},
		requireStat,
	}},
	{name: "calls.lua", check: "chunk() == deep", skips: []skip{
		{first: "debug.getinfo(a)", reason: noDebug},
		{first: "x = string.dump", last: "_G.x == 1", reason: noBinary},
		{first: "dump/undump with upvalues", last: "x() == 24", reason: noBinary},
	}},
	{name: "closure.lua", skips: []skip{
		{first: "repeat until GC", after: 3, reason: noWeak},
		{first: "tests for global environment", last: "b == _G", reason: noEnv},
		{first: "debug.getinfo(foo)", last: "debug.getinfo(goo)", reason: noDebug},
		{first: "C[1] == nil", reason: noWeak},
		{first: "coroutine environments", last: "== a.a", reason: noEnv},
	}},
	{name: "constructs.lua", skips: []skip{
		{first: "debug.getinfo", reason: noDebug},
	}},
	{name: "errors.lua", skips: []skip{
		{first: "io.stdin", reason: noIO},
		{first: "debug.traceback", last: "i > 15", reason: noDebug},
	}},
	{name: "events.lua", check: "chunk() == 12", skips: []skip{
		{first: "setfenv(1", last: "B == 30", reason: noEnv},
		{first: "getfenv(0)", reason: noEnv},
		{first: "setfenv(1", reason: noEnv},
		{first: "testing proxies", last: "getmetatable(k)", reason: noProxy},
		{first: "metatables for basic types", last: "setmetatable(nil, {})", reason: noDebug},
	}},
	{name: "gc.lua", skips: []skip{
		{first: "bytes = gcinfo()", last: "dosteps(10000)", reason: noCollector},
		{first: "x = gcinfo()", last: "gcinfo() < 1000", reason: noCollector},
		{first: "k..'#'==v", last: "3*lim", reason: noWeak},
		{first: "k-lim..'x'", last: "2*lim", reason: noWeak},
		{first: "for k,v in pairs(a)", last: "next(a) == string.rep", reason: noWeak},
		{first: "testing userdata", last: "pcall(collectgarbage)", reason: noProxy},
		{first: "when state is closed", last: "newproxy(u))", after: 1, reason: noProxy},
	}},
	{name: "literals.lua", skips: []skip{
		{first: "os.setlocale", last: "locale not available", after: 1, reason: noLocale},
	}},
	{name: "locals.lua", check: "chunk() == 5", skips: []skip{
		{first: "testing globals", last: "setfenv(0, _G)", reason: noEnv},
		{first: "pcall(setfenv", reason: noEnv, optional: true},
	}},
	{name: "math.lua", skips: []skip{
		{first: "36) == -36", last: "'-fFfa'", reason: unsigned},
		{first: "'-fffffFFFFF'", reason: unsigned},
		{first: "io.tmpfile", last: "a[1000][3]", reason: noIO},
		requireStat,
		randomSection,
	}},
	{name: "nextvar.lua", skips: []skip{
		{first: "local function foo ()", last: "foo()", reason: noEnv},
	}},
	{name: "pm.lua", skips: []skip{
		// gopher-lua's copy redefines a helper function. The original definition remains.
		{first: "j do;", before: 2, after: 2, reason: badSyntax, optional: true},
	}},
	{name: "sort.lua"},
	{name: "strings.lua", skips: []skip{
		{first: "local locales", last: `"numeric"`, reason: noLocale},
	}},
	{name: "vararg.lua"},
}

// randomSection is the part of math.lua that tests math.random, which only the sandbox provides.
var randomSection = skip{
	first: "math.randomseed", last: "-10 <= Min", after: 1,
	reason: "TestRandom runs it in the sandbox",
}
