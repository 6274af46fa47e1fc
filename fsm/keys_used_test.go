package fsm

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/internal/slab"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// Routing, permissions, WATCH and tracking rest on the keys that a command's arguments are
// said to name. If it used another one, its client could read or write what he may not.

var (
	keysUsedSeed = flag.Uint64("keys-seed", 0, "seed of TestKeysUsed; 0 draws one")
	keysUsedOps  = flag.Int("keys-ops", 40_000, "commands that TestKeysUsed runs")
)

// confusing are words that mean something at one place and may stand at another: what looks
// for keys must read them as the command does.
var confusing = []string{"STREAMS", "STORE", "STOREDIST", "KEYS", "GET", "BY", "LIMIT", "GROUP", "COUNT", "WEIGHTS", "AGGREGATE", "WITHSCORES",
	"BLOCK", "NOACK", "REPLACE", "DB", "0", "1", "2", "3", "-1", "9223372036854775807"}

// TestKeysUsed runs random commands, each by a user who may use nothing but the keys that its
// arguments name, and compares these with the keys that are looked up and changed.
func TestKeysUsed(t *testing.T) {
	if !slab.Poison {
		t.Skip("needs -tags hooks or -race")
	}
	seed := *keysUsedSeed
	if seed == 0 {
		seed = seeds.New(t)
	}
	t.Logf("again with: -keys-seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 3))
	g := newGenerator(r)
	g.clustered = true // keys are names that can be written as patterns
	m := New(Options{Databases: g.dbs})
	var changed []string
	m.Events = changesOnly(func(_ int, key string) { changed = append(changed, key) })
	defer func() { keyspace.LookedUp = nil }()

	done, reported := map[*Command]int{}, map[string]bool{}
	now := int64(scriptTime)
	for index := uint64(1); index <= uint64(*keysUsedOps); index++ {
		now += r.Int64N(20)
		g.now = now
		op := g.op()
		if len(op.Args) > 2 && r.IntN(3) == 0 {
			op = g.confuse(op)
		}
		uses := keysNamed(&op.Cmd.Spec, op.Args)
		named := make([]string, len(uses))
		for i, u := range uses {
			named[i] = string(op.Args[u.Index])
		}
		op.RunAs = &RunAs{Rules: "resetchannels &* -@all +@all"}
		for _, k := range named {
			op.RunAs.Rules += " ~" + k
		}
		linked := linkedKeys(m, &op)
		var used []string
		changed = changed[:0]
		keyspace.LookedUp = func(key []byte) { used = append(used, string(key)) }
		u := &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2}}
		h := Header{Rules: rules.Newest, Time: now, Seed: r.Uint64(), Origin: 1, Seq: index}
		data, _ := AppendUnit(AppendHeader(nil, h), u, 0, now, index-1)
		if err := m.Apply(index, data, []*Unit{u}); err != nil {
			t.Fatal(err)
		}
		keyspace.LookedUp = nil
		if len(u.Reply.Buf) > 0 && u.Reply.Buf[0] != '-' {
			done[op.Cmd]++
		}
		bad := ""
		for _, k := range used {
			if QueriesLabels(op.Cmd) { // It checks the permissions for the keys that it finds.
				break
			}
			if !slices.Contains(named, k) && !keptBy(&op, k) && !slices.Contains(linked, k) {
				bad = "looks up " + quote([]byte(k))
			}
		}
		for _, k := range changed {
			if i := slices.Index(named, k); i >= 0 && !slices.ContainsFunc(uses, func(u command.KeyUse) bool {
				return string(op.Args[u.Index]) == k && u.Flags&command.KeyRO == 0
			}) && op.Cmd.Name != "XREADGROUP" { // changes its group, and counts as a read in Redis
				bad = "changes " + quote([]byte(k)) + ", which it is said to read"
			}
		}
		if id := op.Cmd.FullName(); bad != "" && !reported[id] {
			reported[id] = true
			t.Errorf("%.300q\n  %s; its arguments name %q\n  it replies %.200q", op.Args, bad, named, u.Reply.Buf)
		}
	}
	var never []string
	everyCommand(func(c *Command, name string) {
		if len(c.Sub) == 0 && done[c] == 0 && len(c.Keys) > 0 && c.Reading == nil {
			never = append(never, name)
		}
	})
	if len(never) > 10 && *keysUsedOps >= 40_000 {
		t.Errorf("these commands never succeeded: %s", strings.Join(never, " "))
	}
	t.Logf("%d commands; without success: %q", *keysUsedOps, never)
}

// changesOnly returns a receiver of events that passes on which keys a command has changed: not those of which time has taken all or a part.
func changesOnly(changed func(db int, key string)) func(byte, string, int, []byte) {
	aged := "" // a hash whose last field expires is deleted next
	return func(class byte, event string, db int, key []byte) {
		switch {
		case class == 'm' || event == "expired":
		case event == "hexpired":
			aged = string(key)
		case event == "del" && aged == string(key):
			aged = ""
		default:
			changed(db, string(key))
		}
	}
}

// keptBy reports whether a key is that under which a ONCE keeps its reply.
func keptBy(op *Op, key string) bool {
	return op.Cmd.Name == "ONCE" && strings.HasPrefix(key, "{") && strings.HasSuffix(key, string(op.Args[1])) && strings.Index(key, "}")+1+onceOwner+len(op.Args[1]) == len(key)
}

// linkedKeys returns the other keys in the compaction rules of a time series command's keys.
func linkedKeys(m *Machine, op *Op) (all []string) {
	steps, _ := op.Wrapped()
	for _, step := range append(steps, *op) {
		if !mayChangeLinks(step.Cmd, step.Args) && !step.looksUp() {
			continue
		}
		step.Uses(func(db int, key []byte, _ Use) {
			links := timeseries.Of(m.ks.DB(db).Find(hashslot.Of(key), key)).LinksAt(key)
			if links.Source != nil {
				all = append(all, string(links.Source))
			}
			for _, r := range links.Rules {
				all = append(all, string(r.Destination))
			}
		})
	}
	return all
}

// keysNamed returns the keys that the check of a user's permissions finds.
func keysNamed(spec *command.Spec, args [][]byte) []command.KeyUse {
	uses, ok := spec.AppendKeyUses(nil, args)
	if !ok && spec.Extract == nil {
		return nil
	}
	return uses
}

// confuse puts words with a meaning in other places, and has the keys be keys again.
func (g *generator) confuse(op Op) Op {
	first := len(named(op.Cmd))
	for range 1 + g.r.IntN(2) {
		if len(op.Args) > first {
			op.Args[first+g.r.IntN(len(op.Args)-first)] = []byte(confusing[g.r.IntN(len(confusing))])
		}
	}
	for _, u := range keysNamed(&op.Cmd.Spec, op.Args) {
		if g.r.IntN(4) > 0 && len(op.Args[u.Index]) > 0 {
			op.Args[u.Index] = g.key(op.Cmd, 0)
		}
	}
	for _, u := range keysNamed(&op.Cmd.Spec, op.Args) {
		if strings.ContainsAny(string(op.Args[u.Index]), "*?[\\ \t\r\n\v\f\x00") {
			op.Args[u.Index] = g.key(op.Cmd, 0)
		}
	}
	op.Cmd = op.Cmd.For(op.Args)
	return op
}
