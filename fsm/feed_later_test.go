package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// TestEffectsAreKnown runs random commands, most of which redis-server 7.0 doesn't have or not with these options, and has a machine of an
// earlier feature level run their effects: it must know all of them, and come to the same data.
func TestEffectsAreKnown(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 11))
	g := newGenerator(r)
	g.dbs = 2
	groups := []string{"string", "bitmap", "list", "set", "sorted-set", "geo"}
	g.cmds = slices.DeleteFunc(g.cmds, func(c *Command) bool { return !slices.Contains(groups, c.Group) || c.Write == nil })
	effects := map[string]int{} // of commands with something later
	missing := func() (names []string) {
		for _, name := range []string{"SET", "MSETEX", "DELEX", "DELIFEQ", "INCREX", "BITOP", "LMOVEM", "ZUNIONSTORE", "GEOSEARCHSTORE"} {
			if effects[name] == 0 {
				names = append(names, name)
			}
		}
		return names
	}
	for round := 0; round < 10 || round < 200 && len(missing()) > 0; round++ {
		from, to := newPair(t, Options{Databases: 2}), newPair(t, Options{Databases: 2})
		from.level, to.level = rules.Newest, rules.LaterCommands-1
		from.apply(0, Limit("proto-max-bulk-len", 8192))
		to.apply(0, Limit("proto-max-bulk-len", 8192))
		from.leader.Record(true, 0)
		db, now := 0, int64(scriptTime)
		for range 400 {
			now += r.Int64N(30)
			g.now, from.now, to.now = now, now, now
			op := g.op()
			if op.Cmd.Write == nil {
				continue
			}
			later := op.Cmd.Newer() || isLater(&op)
			if !later && r.IntN(3) > 0 {
				continue
			}
			line := fmt.Sprintf("%.300q", op.Args)
			from.apply(0, op)
			for rest := from.leader.TakeEffects().Commands; len(rest) > 0; {
				var effect any
				effect, rest = parseOne(rest)
				var args [][]byte
				for _, w := range words(effect) {
					args = append(args, []byte(w))
				}
				switch string(args[0]) {
				case "MULTI", "EXEC":
				case "SELECT":
					db, _ = strconv.Atoi(string(args[1]))
				default:
					if reply := to.do(db, args); reply[0] == '-' {
						t.Fatalf("%s has the effect %.300q, which replies %q", line, args, reply)
					}
					if later {
						effects[op.Cmd.Name]++
					}
				}
			}
			to.apply(0) // that it is now
			if got, want := contents(t, to.leader, now), contents(t, from.leader, now); got != want {
				t.Fatalf("the effects of %s give\n%s\nwant\n%s\nCheck that its handler calls Changed for each key.",
					line, linesOnlyIn(got, want), linesOnlyIn(want, got))
			}
		}
	}
	if names := missing(); len(names) > 0 {
		t.Errorf("without effects: %q", names)
	}
}

// linesOnlyIn returns the lines of a that b lacks.
func linesOnlyIn(a, b string) string {
	others := strings.Split(b, "\n")
	return strings.Join(slices.DeleteFunc(strings.Split(a, "\n"), func(l string) bool { return slices.Contains(others, l) }), "\n")
}

// contents returns all keys of a machine with their values and expiries, as clients see them.
func contents(t *testing.T, m *Machine, now int64) string {
	defer func(level rules.Level) { m.level = level }(m.level)
	m.level = rules.Newest // numbers are to have one form
	ask := func(db int, line ...string) string {
		var args [][]byte
		for _, w := range line {
			args = append(args, []byte(w))
		}
		u := &Unit{Ops: []Op{{Cmd: lookupCommand(args), Args: args, DB: db, Slot: -1}}, Reply: &resp.Writer{Proto: 2}}
		if !m.Read(u, now, 1) {
			t.Fatalf("%q can't be read", line)
		}
		return string(u.Reply.Buf)
	}
	var all []string
	for db := range 2 {
		for _, key := range words(parseReply([]byte(ask(db, "KEYS", "*")))) {
			value := ""
			switch kind := ask(db, "TYPE", key); kind {
			case "+string\r\n":
				value = ask(db, "GET", key)
			case "+list\r\n":
				value = ask(db, "LRANGE", key, "0", "-1")
			case "+zset\r\n":
				ranked := words(parseReply([]byte(ask(db, "ZRANGE", key, "0", "-1", "WITHSCORES"))))
				for i := 1; i < len(ranked); i += 2 { // which are written differently at the two levels
					score, err := strconv.ParseFloat(ranked[i], 64)
					if err != nil {
						t.Fatal(err)
					}
					ranked[i] = fmt.Sprint(score)
				}
				value = fmt.Sprint(ranked)
			case "+set\r\n":
				members := words(parseReply([]byte(ask(db, "SMEMBERS", key))))
				slices.Sort(members)
				value = fmt.Sprint(members)
			}
			all = append(all, fmt.Sprintf("%d %q %.200q %q", db, key, value, ask(db, "PEXPIRETIME", key)))
		}
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

// TestEffectBehindExpiry: what a command stores comes behind the end of what has expired at its key.
func TestEffectBehindExpiry(t *testing.T) {
	p := newPair(t, Options{Databases: 1})
	p.level = rules.Newest
	p.apply(0, opOf("SET to 1 PX 5", 0))
	p.apply(0, opOf("SET bits 1", 0))
	p.leader.Record(true, -1)
	p.now += 10
	p.apply(0, opOf("BITOP ANDOR to bits bits", 0))
	if got, want := shown(p.leader.TakeEffects()), "SELECT 0 MULTI DEL to SET to 1 EXEC"; got != want {
		t.Errorf("effects %q, want %q", got, want)
	}
}

// TestEffectOfTwoAggregates: redis-server 7.0 refuses AGGREGATE COUNT also where another one behind it counts.
func TestEffectOfTwoAggregates(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.Newest
	p.doWords("ZADD z 2 a")
	p.leader.Record(true, 0)
	if reply := p.doWords("ZUNIONSTORE d 1 z AGGREGATE COUNT AGGREGATE MAX"); reply != ":1\r\n" {
		t.Fatal(reply)
	}
	if effects := string(p.leader.TakeEffects().Commands); strings.Contains(effects, "COUNT") || !strings.Contains(effects, "ZADD") {
		t.Errorf("the effect is %q", effects)
	}
}
