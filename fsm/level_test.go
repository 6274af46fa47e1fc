package fsm

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// releasedLevel is the newest feature level of a release that has all commands in testdata/released_commands.txt. Whoever
// makes a release with new commands adds them there with their level, and raises this one.
const releasedLevel rules.Level = 8

// TestCommandLevels goes through all commands that an entry can have, or a script in one can call: nodes of the releases know
// them from the level that the file says, and new ones need a level that no release has.
func TestCommandLevels(t *testing.T) {
	text, err := os.ReadFile("testdata/released_commands.txt")
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Split(strings.TrimSpace(string(text)), "\n")
	check := func(name string, level rules.Level) {
		line := name
		if level > rules.First {
			line += " " + "level " + strconv.Itoa(int(level))
		}
		known := slices.ContainsFunc(released, func(l string) bool { return l == name || strings.HasPrefix(l, name+" level ") })
		switch {
		case known && !slices.Contains(released, line):
			t.Errorf("%s needs another feature level than in the releases", line)
		case !known && level <= releasedLevel:
			t.Errorf("%s is new: nodes of earlier releases stop at an entry that has it. Its entry in the table needs Level: see CONTRIBUTING.md, Add a feature level", line)
		}
	}
	for _, c := range append(Commands(), internalCommands...) {
		for _, o := range c.Options {
			check(c.Name+" with "+o.Word, o.Level)
			if o.Word != strings.ToUpper(o.Word) || o.From < 1 {
				t.Errorf("%s: the option %+v can't be found among arguments", c.Name, o)
			}
		}
		if len(c.Sub) == 0 {
			check(c.Name, c.Level)
		}
		for _, s := range c.Sub {
			check(c.Name+"|"+s.Name, s.Level)
		}
	}
}

// TestLaterCommand: a command and an option that came later do nothing below their level, on all replicas and in scripts.
func TestLaterCommand(t *testing.T) {
	const level = rules.Newest
	later := &Command{Level: level, Spec: lookupCommand([][]byte{[]byte("SET")}).Spec, Write: func(c *WriteCall) { c.OK() }}
	later.Name = "LATER"
	option := &Command{Options: []Option{{Word: "LATER", From: 2, Level: level}}, Spec: later.Spec, Write: func(c *WriteCall) { c.OK() }}
	option.Name = "OPTION"
	for _, c := range []*Command{later, option} {
		table.byName[c.Name] = c
		t.Cleanup(func() { delete(table.byName, c.Name) })
	}
	args := func(words ...string) (b [][]byte) {
		for _, w := range words {
			b = append(b, []byte(w))
		}
		return b
	}
	for _, c := range []struct {
		cmd         *Command
		args        [][]byte
		below, from string
	}{
		{option, args("OPTION", "LATER", "v"), "+OK\r\n", "+OK\r\n"}, // a key
		{option, args("OPTION", "k", "later"), "-ERR syntax error\r\n", "+OK\r\n"},
		{lookupCommand(args("EVAL")), args("EVAL", "return redis.call('OPTION','k','later')", "0"), "-ERR syntax error script: ", "+OK\r\n"},
		{lookupCommand(args("EVAL")), args("EVAL", "return redis.call('LATER','k','v')", "0"), "-ERR Unknown Redis command called from script", "+OK\r\n"},
	} {
		for _, at := range []rules.Level{level - 1, level} {
			p, want := newPair(t, Options{}), c.below
			if p.level = at; at == level {
				want = c.from
			}
			if got := string(p.apply(0, Op{Cmd: c.cmd, Args: c.args, Slot: -1})); !strings.HasPrefix(got, want) {
				t.Errorf("%q at level %d: %q", c.args, at, got)
			}
			p.compare()
		}
	}
	for _, c := range []struct {
		cmd  *Command
		args [][]byte
		want string
	}{
		{later, args("LATER", "k", "v"), "LATER needs feature level "},
		{option, args("OPTION", "k", "LATER"), "OPTION with LATER needs feature level "},
		{option, args("OPTION", "k", "v"), ""},
	} {
		u := &Unit{Ops: []Op{{Tx: []Op{{Cmd: c.cmd, Args: c.args}}}}}
		if err := u.CheckLevel(level - 1); (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%q: %v", c.args, err)
		}
		if err := u.CheckLevel(level); err != nil {
			t.Error(err)
		}
	}
}

// TestLaterOptionIsNoKey: what was a key or a value before an option came goes on being one.
func TestLaterOptionIsNoKey(t *testing.T) {
	for line, later := range map[string]bool{
		"SET IFEQ ifne":                                       false,
		"SET k v IFEQ w":                                      true,
		"BITOP AND diff one andor":                            false,
		"BITOP one d a":                                       true,
		"BITCOUNT k 1 2":                                      false,
		"BITCOUNT k 1":                                        true,
		"ZRANK k withscore":                                   false,
		"ZRANK k m withscore":                                 true,
		"ZSCAN k 0 MATCH noscores":                            false,
		"ZSCAN k 0 MATCH x noscores":                          true,
		"ZUNIONSTORE d 2 aggregate count":                     false,
		"ZUNIONSTORE d 2 aggregate count AGGREGATE MAX":       false,
		"ZUNIONSTORE d 1 a aggregate count":                   true,
		"ZINTER 1 a AGGREGATE COUNT":                          true,
		"GEOSEARCHSTORE d s FROMMEMBER bypolygon BYBOX 1 1 m": false,
		"GEOSEARCH s BYPOLYGON 3 1 1 2 2 1 2":                 true,
	} {
		op := opOf(line, 0)
		if got := op.Cmd.CheckLevel(op.Cmd.Name, op.Args, rules.LaterCommands-1) != nil; got != later {
			t.Errorf("%s needs a later level: %v, want %v", line, got, later)
		}
	}
}

func TestStandaloneSeriesNeedsItsLevel(t *testing.T) {
	for _, level := range []rules.Level{rules.StandaloneSeries - 1, rules.StandaloneSeries} {
		p := newPair(t, Options{})
		p.level = level
		for _, step := range [][2]string{
			{"TS.CREATE a LABELS t x"}, {"TS.CREATE b LABELS t x"}, {"TS.CREATERULE a b AGGREGATION sum 1"},
			{"RENAMENX a b", "-ERR TSDB: a series with"}, {"RENAME a c", "-ERR TSDB: a series with"},
			{"EVAL redis.call('rpush','l',unpack(redis.call('ts.queryindex','t=x'))) 0", "-ERR " + errScriptForbidden},
		} {
			args := bytes.Fields([]byte(step[0]))
			got := string(p.apply(0, Op{Cmd: lookupCommand(args), Args: args, Slot: -1}))
			refused := step[1] != "" && level < rules.StandaloneSeries
			if refused != (got[0] == '-') || refused && !strings.HasPrefix(got, step[1]) {
				t.Errorf("%s at level %d: got %q", step[0], level, got)
			}
		}
		p.compare()
	}
}
