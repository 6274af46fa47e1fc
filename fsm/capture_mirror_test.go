package fsm

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// defineCapture returns the operations that create an active capture on a machine that has the master,
// in an entry with the time now.
func defineCapture(m *Machine, now int64, def *catalog.Capture) []Op {
	def.ID = max(m.catalog.Version+1, uint64(now))
	return []Op{AddCapture(def).Op(), ActivateCapture(def.ID).Op()}
}

func (p *pair) capture(def catalog.Capture) *catalog.Capture {
	p.level = rules.Newest
	p.apply(0, defineCapture(p.leader, p.now, &def)...)
	return &def
}

// capturedSince returns the entries of a stream after an ID, and advances the ID.
func capturedSince(m *Machine, def *catalog.Capture, after *keyspace.StreamID) (entries []map[string]string) {
	start, _ := after.Next()
	m.ks.DB(def.DB).Find(def.Slot(), []byte(def.Name)).Stream().Walk(start, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		fields := map[string]string{}
		e.Each(func(field, value []byte) { fields[string(field)] = string(value) })
		entries, *after = append(entries, fields), e.ID
		return true
	})
	return entries
}

// mirror is a copy of a database that is kept up to date from a capture of all its keys.
type mirror struct {
	def     *catalog.Capture
	after   keyspace.StreamID
	keys    map[string]string
	streams map[string]string // Summarizes the values of streams, which entries do not include.
}

// expectedState describes a key without the code under test.
func expectedState(e *keyspace.Entry) string {
	var value any
	parts := dumpValue(&e.Value)
	switch kind := e.Kind(); {
	case kind == keyspace.KindString:
		value = parts[0]
	case kind == keyspace.KindObject:
		if d, ok := e.Object().(jsondoc.Holder); ok {
			value = d.Root().String()
		}
	case kind == keyspace.KindStream, slices.ContainsFunc(parts, func(s string) bool { return !utf8.ValidString(s) }):
	case kind == keyspace.KindList, kind == keyspace.KindSet:
		value = parts
	default:
		pairs := map[string]string{}
		for pair := range slices.Chunk(parts, 2) {
			if pairs[pair[0]] = pair[1]; kind == keyspace.KindZSet {
				score, _ := keyspace.ParseFloat([]byte(pair[1]))
				pairs[pair[0]] = string(resp.AppendDouble(nil, score))
			}
		}
		value = pairs
	}
	return fmt.Sprintf("%s %d %q", e.TypeName(), e.ExpireAt(), value)
}

func capturedState(t testing.TB, entry map[string]string) string {
	var value any
	if entry["form"] == "raw" || entry["form"] == "json" && entry["type"] == "ReJSON-RL" {
		value = entry["value"]
	} else if err := json.Unmarshal([]byte(entry["value"]), &value); entry["form"] == "json" && err != nil {
		t.Fatalf("%v: %v", entry, err)
	}
	return fmt.Sprintf("%s %s %q", entry["type"], entry["expires"], value)
}

// check applies the new entries, and compares the copy with the data.
func (c *mirror) check(t testing.TB, m *Machine, args [][]byte) {
	want, streams := map[string]string{}, map[string]string{}
	m.ks.DB(0).Scan(0, math.MaxInt, func(e *keyspace.Entry) {
		switch key := strings.Clone(e.Key()); {
		case key == c.def.Name:
		case e.Kind() == keyspace.KindString && e.StrLen() > catalog.MaxValues:
			want[key] = fmt.Sprintf("string %d %q", e.ExpireAt(), any(nil))
		case e.Kind() == keyspace.KindStream:
			streams[key] = fmt.Sprint(e.Stream().Len(), e.Stream().LastID())
			fallthrough
		default:
			want[key] = expectedState(e)
		}
	})
	for _, entry := range capturedSince(m, c.def, &c.after) {
		switch key := entry["key"]; entry["op"] {
		case "reset":
			c.keys, c.streams = map[string]string{}, map[string]string{}
		case "del":
			delete(c.keys, key)
		default:
			c.keys[key], c.streams[key] = capturedState(t, entry), streams[key]
		}
	}
	maps.DeleteFunc(c.streams, func(key, _ string) bool { return streams[key] == "" })
	if !maps.Equal(c.keys, want) || !maps.Equal(c.streams, streams) {
		maps.DeleteFunc(c.keys, func(key, state string) bool { return want[key] == state })
		t.Fatalf("after %.200q, the copy differs in %.200q; want %.200q; streams: %v and %v", args, c.keys, want, c.streams, streams)
	}
}

// mirrorRunner plays a script while database 0 is mirrored.
type mirrorRunner struct {
	pairRunner
	mirror
}

func (r *mirrorRunner) run(db int, args [][]byte) ([]byte, []string) {
	reply := r.do(db, args)
	r.check(r.t, r.leader, args)
	return reply, nil
}

// TestScriptsUnderCapture finds commands that change a key without announcing it.
func TestScriptsUnderCapture(t *testing.T) {
	for _, path := range scriptFiles(t) {
		t.Run(path, func(t *testing.T) {
			p := newPair(t, Options{})
			p.now = 1 // Scripts set their own times.
			def := p.capture(catalog.Capture{Name: "the capture", Values: catalog.MaxValues, Keep: catalog.DefaultKeep})
			p.now = scriptTime
			readScript(t, path).play(t, &mirrorRunner{pairRunner{pair: p}, mirror{def: def}}, func(*scriptItem, []string) {})
		})
	}
}

// TestCaptureAmongRandomCommands checks a copy, a restored replica, a secondary region, RDB files and
// the feed, while some of the commands are aimed at the stream itself.
func TestCaptureAmongRandomCommands(t *testing.T) {
	g := newGenerator(rand.New(rand.NewPCG(seeds.New(t), 1)))
	g.clustered, g.oneTag = true, true
	x := newTwoRegions(t)
	p, replica := x.home, newPair(t, Options{})
	p.leader.Record(true, -1)
	p.apply(0, Limit("proto-max-bulk-len", 4096))
	c := mirror{def: p.capture(catalog.Capture{Name: "s", Values: catalog.MaxValues, Keep: 256 << 10})}
	c.check(t, p.leader, nil)
	for i := range 3000 {
		op := leaseOp(g, p.leader)
		if op.Cmd.ArityOK(len(op.Args)) && g.r.IntN(8) == 0 {
			if keys, _ := op.Cmd.AppendKeys(nil, op.Args); len(keys) > 0 {
				op.Args[keys[g.r.IntN(len(keys))]] = []byte("s")
			}
		}
		p.now, g.now = p.now+1, p.now+1
		p.apply(100, LeaseClockReading(1, int64(10*i)), op)
		c.check(t, p.leader, op.Args)
		replayEffects(t, replica.leader, p.leader)
		x.mergeAll(x.takePieces(x.pieces()...))
		if i%100 != 0 {
			continue
		}
		p.compare()
		restored := restore(t, snapshot(t, p.follower))
		restored.TakeOver(p.follower)
		p.follower = restored
		if here, there := p.doWords("XREAD STREAMS s 0"), x.copy.doWords("XREAD STREAMS s 0"); here != there {
			t.Fatalf("the secondary region reads %.300q, want %.300q", there, here)
		}
		file := restore(t, fileOf(t, p.leader, File{Now: p.now}))
		if a, b := contents(t, file, p.now), contents(t, replica.leader, p.now); a != b || strings.Contains(a, `0 "s" `) {
			t.Fatalf("only in the file:\n%s\nonly in the feed:\n%s", linesOnlyIn(a, b), linesOnlyIn(b, a))
		}
	}
}
