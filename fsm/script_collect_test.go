package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// runWithLive runs a logged script on both replicas, with that much memory for its values.
func runWithLive(t *testing.T, level rules.Level, live int64, script string) string {
	t.Helper()
	p := newPair(t, Options{Memory: &Memory{}})
	p.level = level
	p.leader.memory.Store(MemoryLimit{ScriptSteps: 1 << 30, ScriptBytes: 1 << 30})
	p.doWords("SETRANGE large 99999 x")
	script = "local function f(...) " + script + " end local result = f(...) redis.call('SET', 'result', result) return result"
	return string(p.apply(0, append(p.leader.Scripting.Budget(live), p.script(script, "0", "argument"))...))
}

func TestScriptGarbageIsNotHeld(t *testing.T) {
	for script, want := range map[string]string{
		"local s = '' for i = 1, 2000 do s = s .. 'abcdefghij' end return #s":                                      ":20000",
		"local n = 0 for i = 1, 9999 do n = n + #cjson.decode('[[1],[2],{\"a\":3}]') end return n":                 ":29997",
		"local t = {} for i = 1, 200 do t[i] = redis.call('GET', 'large'):sub(-1) end return #table.concat(t)":     ":200",
		"local n = 0 for w in ('a '):rep(200):gmatch('%a') do n = n + #w:rep(50000) end return n":                  ":10000000",
		"return select(2, pcall(function() for i = 1, 200 do local s = ('x'):rep(50000) end return #ARGV[1] end))": ":8",
	} {
		if got := runWithLive(t, rules.Newest, 1<<20, script); got != want+"\r\n" {
			t.Errorf("%s: %q, want %s", script, got, want)
		}
		if got := runWithLive(t, rules.LiveScriptMemory-1, 1<<20, script); !strings.Contains(got, "more memory") {
			t.Errorf("%s at an earlier level: %q", script, got)
		}
	}
}

// TestScriptValuesAreHeld keeps large strings in every place from which a script can get them back.
func TestScriptValuesAreHeld(t *testing.T) {
	for _, keep := range []string{
		"t[i] = s", "t[s] = 1", "t = {t, s}", "t = setmetatable({}, {t, s})", "KEYS[i] = s", "ARGV[i] = s",
		"t[i] = function() return s end", "t[i] = s:gmatch('x')", "tostring({s})",
		"t[i] = coroutine.wrap(function(v) coroutine.yield() end) t[i](s)", "t[i] = loadstring('return 1', s)",
		"redis.call('SET', i, s)",
	} {
		script := "local t = {} for i = 1, 200 do local s = ('x'):rep(50000) .. i " + keep + " end return 1"
		if got := runWithLive(t, rules.Newest, 1<<20, script); !strings.Contains(got, "more memory") {
			t.Errorf("%s: %q", keep, got)
		}
	}
}

// TestCollectionsChangeNoResult runs random programs with hundreds of collections, and without any.
func TestCollectionsChangeNoResult(t *testing.T) {
	const program = `
		math.randomseed(%d)
		local random, slots, sum = math.random, {}, 0
		local function describe(v, depth)
			if type(v) == 'function' then return v() end
			if type(v) ~= 'table' or depth == 0 then return type(v) == 'table' and #v or v end
			local parts = {getmetatable(v) and v.inherited or ''}
			for k, x in pairs(v) do parts[#parts + 1] = k .. describe(x, depth - 1) end
			return redis.sha1hex(table.concat(parts))
		end
		local function several(...) local garbage = ('g'):rep(random(3000)) return garbage:sub(1, 2), ... end
		local makers = {
			function(i) return (i .. ('s'):rep(2000)):sub(1, random(20)) end,
			function(i) return {i, several(i, 'k' .. i, {i})} end,
			function(i) return {['a' .. i] = i, b = {'c' .. i}} end,
			function(i) local n, s = i, 'u' .. i return function() n = n + 1 return s .. n end end,
			function(i) return setmetatable({}, {__index = {inherited = 'm' .. i}}) end,
			function(i) local next = (i .. ' a b c'):gmatch('%%w+') return function() return next() or '' end end,
			function(i) return select(2, pcall(function() error(several(i), 0) end)) end,
			function(i) local t = {} t.own = t for j = 1, random(40) do t[j] = several(j) end t[1] = nil return t end,
		}
		for i = 1, 20000 do
			slots[random(30)] = makers[random(#makers)](i)
			sum = redis.sha1hex(sum .. describe(slots[random(30)] or '', 2))
		end
		return sum .. ARGV[1] .. os.clock()`
	for seed := range 2 {
		script := fmt.Sprintf(program, seed)
		with, without := runWithLive(t, rules.Newest, 256<<10, script), runWithLive(t, rules.Newest, 1<<30, script)
		if with != without || !strings.Contains(with, "argument") {
			t.Errorf("seed %d: %q with collections, and %q without", seed, with, without)
		}
	}
}
