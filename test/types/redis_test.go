package types

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

// These tests cover the layouts and hashes of Redis's modules.

type exchange struct{ args, reply []string }

func redisSession(t *testing.T) (all []exchange) {
	text, err := os.ReadFile("testdata/redis-8.8.session")
	noError(t, err)
	split := func(s string) []string {
		words := strings.Fields(s)
		for i, word := range words {
			if word[0] == '@' {
				b, err := base64.StdEncoding.DecodeString(word[1:])
				noError(t, err)
				words[i] = string(b)
			}
		}
		return words
	}
	for line := range strings.Lines(string(text)) {
		if args, reply, _ := strings.Cut(line, "=>"); line != "\n" && line[0] != '#' {
			all = append(all, exchange{split(args), split(reply)})
		}
	}
	return all
}

func scalars(r wire.Reply) (all []string) {
	if !r.IsAggregate() {
		return []string{string(r.Str)}
	}
	for _, e := range r.Elems {
		all = append(all, scalars(e)...)
	}
	return all
}

func nearlyEqual(a, b string) bool {
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	return a == b || errX == nil && errY == nil && math.Abs(x-y) < 1e-9
}

// payloadOf adds the version and the checksum to a value.
func payloadOf(value []byte) []byte {
	b := append(bytes.Clone(value), 10, 0)
	return binary.LittleEndian.AppendUint64(b, rdb.CRC64(0, b))
}

func runLines(t *testing.T, db database, lines ...string) {
	t.Helper()
	for _, line := range lines {
		must(t, db, strings.Fields(line)...)
	}
}

// TestRedisSession repeats a session with Redis. Each imported value first passes through what
// Redis would read of its DUMP, and every state through a snapshot and a file.
func TestRedisSession(t *testing.T) {
	m := newMachine(t)
	for _, e := range redisSession(t) {
		key := e.args[1]
		if got := scalars(must(t, m, e.args...)); len(e.reply) > 0 && !slices.EqualFunc(got, e.reply, nearlyEqual) {
			t.Errorf("%.40q: got %q, want %q", e.args, got, e.reply)
		}
		if e.args[0] == "RESTORE" {
			dump := must(t, m, "DUMP", key).Str
			if !m.entry(t, key).ObjectType().IsRedisID(rdb.DumpedModuleID(dump)) {
				t.Errorf("DUMP %s does not have Redis's layout", key)
			}
			value, _, _ := bytes.Cut(dump[:len(dump)-10], []byte("\xfa\x0dquorate-value"))
			must(t, m, "RESTORE", key, "0", string(payloadOf(value)), "REPLACE")
			m.restartReplica(t)
		}
		checkFileIsExact(t, m.entry(t, key))
	}
	m.compare(t)
	if info := scalars(must(t, m, "TS.INFO", "s")); !strings.Contains(strings.Join(info, " "), "labels room hall") {
		t.Errorf("the labels are missing in %q", info)
	}
}

func checkFileIsExact(t *testing.T, entry *keyspace.Entry) {
	e := rdb.Encoder{Modules: true}
	e.Header()
	e.Key(entry.Key(), 0, &entry.Value)
	e.Aux("quorate-other", "is no supplement")
	var file bytes.Buffer
	w := rdb.NewWriter(&file)
	_, err := w.Write(e.Bytes())
	noError(t, errors.Join(err, w.Finish()))
	noError(t, rdb.ReadForeign(iotest.OneByteReader(&file), func(rec *rdb.Record, _ int64) error {
		if rec.Kind == rdb.KeyValue && !bytes.Equal(encode(rec.Value.Object(), chunkBytes), encode(entry.Object(), chunkBytes)) {
			t.Errorf("a file changes %s", rec.Key)
		}
		return nil
	}))
}

func TestRedisPayloadsRefused(t *testing.T) {
	m, old := newMachine(t), newMachine(t)
	old.level = rules.RedisModules - 1
	for _, e := range redisSession(t) {
		if strings.HasSuffix(e.args[0], "LOADCHUNK") {
			refused(t, old, "not written by Quorate", e.args...)
		}
		if e.args[0] != "RESTORE" {
			continue
		}
		refused(t, old, "Quorate cannot read the encoding", e.args...)
		must(t, m, e.args...)
		entry := m.entry(t, e.args[1])
		reply := old.do(t, "RESTORE", "k", "0", string(rdb.AppendDump(nil, &entry.Value)), "REPLACE")
		if want := slices.Contains([]string{"bf", "cf", "cms", "topk", "s"}, entry.Key()); reply.IsError() != want {
			t.Errorf("the own encoding of %s at a lower level: got %q", entry.Key(), reply.Raw)
		}

		value := []byte(e.args[3][:len(e.args[3])-10])
		value[9] = 99 // The version of the layout.
		if _, err := rdb.ParseDump(payloadOf(value), nil); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%s with an unknown version: got %v", entry.Key(), err)
		}
		if _, err := rdb.ParseDump(payloadOf(value[:len(value)-1]), nil); err == nil || errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%s without its end: got %v", entry.Key(), err)
		}
	}
}

// TestDamagedRedisValues checks that whatever is accepted can be used and stored.
func TestDamagedRedisValues(t *testing.T) {
	m, random, session := newMachine(t), rand.New(rand.NewPCG(seeds.New(t), 0)), redisSession(t)
	for range 300 {
		must(t, m, "FLUSHALL")
		for _, e := range session {
			ops := []fsm.Op{opOf(t, e.args)}
			if args := ops[0].Args; e.args[0] == "RESTORE" {
				args[3] = payloadOf(slices.Concat(args[3][:10], corrupt(random, args[3][10:len(args[3])-10])))
			} else if strings.HasSuffix(e.args[0], "LOADCHUNK") && random.IntN(3) == 0 {
				args[3] = corrupt(random, args[3])
			}
			if m.apply(t, ops...); ops[0].Result.Status == fsm.Panicked {
				t.Fatalf("%q panics", ops[0].Args)
			}
			if dump := must(t, m, "DUMP", e.args[1]); !dump.Null {
				_, err := rdb.ParseDump(dump.Str, nil)
				_, ownErr := rdb.ParseDump(rdb.AppendWholeDump(nil, &m.entry(t, e.args[1]).Value), nil)
				noError(t, errors.Join(err, ownErr))
			}
		}
	}
}

func TestEarlierHash(t *testing.T) {
	m := newMachine(t)
	m.level = rules.RedisModules - 1
	runLines(t, m, "BF.ADD bf a", "CMS.INITBYDIM old 100 4", "CMS.INCRBY old a 5", "BF.RESERVE large 0.01 2000000")
	dump := string(must(t, m, "DUMP", "bf").Str)
	m.level = rules.Newest
	expect(t, m, dump, "DUMP", "bf")
	expect(t, m, "1", "BF.EXISTS", "bf", "a")
	merged := func(count string, portable bool, lines ...string) {
		t.Helper()
		runLines(t, m, lines...)
		m.restartReplica(t)
		got := scalars(must(t, m, "CMS.QUERY", "sum", "a"))[0]
		if _, ok := m.entry(t, "sum").RedisModule(); ok != portable || got != count {
			t.Errorf("after %q: count %s, portable %v", lines, got, ok)
		}
	}
	merged("5", false, "CMS.INITBYDIM sum 100 4", "CMS.MERGE sum 1 old")
	merged("7", false, "CMS.INITBYDIM new 100 4", "CMS.INCRBY new a 2", "CMS.MERGE sum 2 old new")
	merged("3", true, "CMS.INCRBY sum a 1", "CMS.MERGE sum 2 sum old WEIGHTS 1 -1")

	large := m.entry(t, "large")
	for args := range large.ObjectType().Rebuild([]byte("k"), large.Object()) {
		if len(args[3]) > 1<<20 {
			t.Fatalf("a chunk of %d bytes exceeds the lowest proto-max-bulk-len", len(args[3]))
		}
	}
}

// TestSeriesEffects checks that the effects for Redis also give Quorate the same series.
func TestSeriesEffects(t *testing.T) {
	m, replica, random := newMachine(t), newMachine(t), rand.New(rand.NewPCG(seeds.New(t), 0))
	lines := []string{
		"TS.ADD old 1 .5 RETENTION 200 DUPLICATE_POLICY LAST IGNORE 2 1", "TS.CREATE sum LABELS retention long",
		"TS.CREATE twa RETENTION 50", "TS.CREATERULE old sum AGGREGATION sum 10",
		"TS.CREATERULE old twa AGGREGATION twa 30", "RENAME old s", "COPY s copy",
	}
	forms := []string{"TS.ADD s %d %d", "TS.ADD s %d 0.%d ON_DUPLICATE SUM", "TS.INCRBY s %[2]d TIMESTAMP %[1]d", "TS.DEL s %d %d"}
	for i := range 500 {
		at := 3*i + random.IntN(100)
		lines = append(lines, fmt.Sprintf(forms[random.IntN(len(forms))], at, at+random.IntN(20)))
	}
	m.Record(true, 0)
	for _, line := range append(lines, "TS.DELETERULE s sum") {
		m.do(t, strings.Fields(line)...)
		effects, required := m.takeEffects(t)
		if len(effects) > 0 && (len(required) != 1 || required[0].Module != "timeseries") {
			t.Fatalf("%s requires %+v", line, required)
		}
		run(t, replica, effects)
		for _, key := range []string{"s", "sum", "twa", "copy"} {
			if read := []string{"TS.RANGE", key, "-", "+", "LATEST"}; !bytes.Equal(m.do(t, read...).Raw, replica.do(t, read...).Raw) {
				t.Fatalf("%s differs after %s: %.40q", key, line, effects)
			}
		}
	}
}

// TestHashBetweenRegions checks that regions at different levels agree on the hash of a new filter.
func TestHashBetweenRegions(t *testing.T) {
	t.Parallel()
	held := []string{"--quorate-feature-level", "7"}
	compare := func(r *regions) {
		catchUp(t, r.eu, r.us)
		must(t, r.us, "READONLY")
		expect(t, r.us, string(must(t, r.eu, "DUMP", "bf").Str), "DUMP", "bf")
	}
	r := startRegionsWith(t, nil, held, nil)
	must(t, r.eu, "BF.ADD", "bf", "a")
	compare(r)

	r = startRegionsWith(t, nil, nil, held)
	must(t, r.eu, "BF.ADD", "bf", "a")
	expect(t, r.us, "0", "REGIONS", "AWAIT", string(must(t, r.eu, "REGIONS", "TOKEN").Str), "300")
	r.us.Node(0).SetArgs("--quorate-feature-level", "0")
	r.us.restart(t)
	compare(r)
}
