package fsm

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// TestRequirementsOfCommands walks the command table. test/types walks the type registry.
func TestRequirementsOfCommands(t *testing.T) {
	check := func(line string, required, fieldExpiry, module bool) {
		t.Helper()
		var got requirements
		got.addEffect(bytes.Fields([]byte(line)))
		if required != (got != nil) ||
			required && (got[0].FieldExpiry != fieldExpiry || (got[0].Module != "") != module) {
			t.Errorf("%s requires %+v", line, got)
		}
	}
	for name, c := range table.byName {
		if c.Write != nil && !strings.HasPrefix(name, "RESTORE") {
			check(name+strings.Repeat(" 1", 8), c.Newer() || c.Group == "module",
				name == "HPEXPIREAT" || name == "HPERSIST", strings.HasPrefix(name, "JSON."))
		}
	}
	check("UNKNOWN k", true, false, false)
	check("set k v ifeq w", true, false, false)
	check("set ifeq ifeq", false, false, false)
	check("XADD s 1-1 IDMP KEEPREF", false, false, false)
}

// TestCoreEffectsKeepReplicas checks that no write to Redis's own types disconnects a replica that
// supports expiring hash fields.
func TestCoreEffectsKeepReplicas(t *testing.T) {
	g := newGenerator(rand.New(rand.NewPCG(seeds.New(t), 1)))
	g.cmds = slices.DeleteFunc(g.cmds, func(c *Command) bool {
		return c.Write == nil || c.Group == "module"
	})
	p := newPair(t, Options{Databases: g.dbs})
	p.level, p.now = rules.Newest, g.now
	p.apply(0, Limit("proto-max-bulk-len", 8192))
	p.leader.Record(true, 0)
	for range 3000 {
		op := g.op()
		if op.Cmd.Write == nil {
			continue
		}
		p.apply(0, op)
		for _, r := range p.leader.TakeEffects().Required {
			// RESTORE, scripts and ONCE can still write other types.
			name, isCommand := strings.CutPrefix(r.What, "the command ")
			if c := table.byName[name]; isCommand && !r.FieldExpiry && (c == nil || c.Group != "module") {
				t.Fatalf("%.200q requires %+v", op.Args, r)
			}
		}
	}
}

// TestWholeValuesAreConverted exports values as the write-back of a transaction does.
func TestWholeValuesAreConverted(t *testing.T) {
	p := newPair(t, Options{})
	p.level, p.now = rules.Newest, 1000
	p.doWords("HSETEX hash PX 500 FIELDS 1 f v")
	p.doWords("XADD stream IDMP producer id * f v")
	m := p.leader
	m.Record(true, 0)
	export := func(key string) Effects {
		h := m.dumpKey(0, []byte(key))
		m.feed.add(0, h.op().Args...)
		m.feed.end()
		return m.TakeEffects()
	}
	if e := export("stream"); e.Required != nil || !strings.HasPrefix(shown(e), "RESTORE stream") {
		t.Errorf("%q requires %+v", shown(e), e.Required)
	}
	e := export("hash")
	if len(e.Required) != 1 || !strings.HasSuffix(shown(e), "HPEXPIREAT hash 1500 FIELDS 1 f EXEC") {
		t.Errorf("%q requires %+v", shown(e), e.Required)
	}
}

// TestInFilesIsItsOwnKind checks that a requirement that a full synchronization meets and one that
// only Quorate meets do not hide each other.
func TestInFilesIsItsOwnKind(t *testing.T) {
	for _, inFiles := range []bool{false, true} {
		rs := requirements{{InFiles: inFiles, Key: "k"}}
		if !rs.has(Requirement{InFiles: inFiles}) || rs.has(Requirement{InFiles: !inFiles}) {
			t.Errorf("%+v must match only its own kind", rs)
		}
	}
}
