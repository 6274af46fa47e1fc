package fsm

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// TestScriptCallsWithFewArguments calls every command with up to three arguments. The cost and the
// permission of a command are looked up before its arity is checked.
func TestScriptCallsWithFewArguments(t *testing.T) {
	const source = `
		local words = {'k', '0', '2', '-1', 'EXEC', 'STORE'}
		local function try(more, ...)
			redis.acl_check_cmd(...)
			redis.pcall(...)
			for i = 1, more > 0 and #words or 0 do
				local args = {...}
				args[#args + 1] = words[i]
				try(more - 1, unpack(args))
			end
		end
		try(3, unpack(ARGV))
		return redis.pcall(unpack(ARGV))`
	p := newPair(t, Options{})
	p.level = rules.Newest
	for _, name := range slices.Sorted(maps.Keys(table.byName)) {
		cmd, words := table.byName[name], strings.Fields(name)
		if len(cmd.Sub) > 0 || isInternal(cmd) || strings.HasPrefix(name, "T.") {
			continue
		}
		op := p.script(source, append([]string{"0"}, words...)...)
		for _, op := range []Op{op, limited(op, "~k* resetchannels &c +@all", new([]string))} {
			reply := string(p.apply(0, op))
			if want := "-ERR " + errScriptArity + "\r\n"; !cmd.ArityOK(len(words)) && reply != want {
				t.Errorf("%s: got %q, want %q", name, reply, want)
			}
		}
	}
}

// TestOldEntriesKeepArityFailure checks an effect of entries below rules.LuaEngine: the script ends
// at a SORT without a key, although it uses redis.pcall.
func TestOldEntriesKeepArityFailure(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.LuaEngine - 1
	p.apply(0, p.script("redis.pcall('SORT') redis.call('SET', 'k', 'v')", "0"))
	p.want("EXISTS k", ":0\r\n")
}
