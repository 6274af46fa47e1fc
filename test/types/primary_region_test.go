package types

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

// startPatternRegions returns an active-active database in which us writes the keys with "us:".
func startPatternRegions(t *testing.T, usArgs ...string) *regions {
	r := startRegions(t, nil, usArgs...)
	r.eu.await(t, "OK", "REGIONS", "HOME", "us:*", "us")
	r.activate(t)
	must(t, r.eu, "READONLY")
	return r
}

// writeInUS runs commands, and waits until eu has them.
func (r *regions) writeInUS(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		must(t, r.us, strings.Fields(line)...)
	}
	catchUp(t, r.us, r.eu)
}

func (r *regions) wantEqual(t *testing.T, keys ...string) {
	t.Helper()
	for _, key := range keys {
		if eu, us := must(t, r.eu, "DUMP", key).Raw, must(t, r.us, "DUMP", key).Raw; !bytes.Equal(eu, us) {
			t.Errorf("%s: eu has %.200q, and us has %.200q", key, eu, us)
		}
	}
}

func TestPrimaryRegionSendsCommands(t *testing.T) {
	const writes, filterBytes = 20, 1 << 20
	r := startPatternRegions(t)
	r.writeInUS(t, "BF.RESERVE us:f 0.01 800000")
	must(t, r.us, "EVAL", "for i = 1, 100000 do redis.call('BF.ADD', KEYS[1], -i) end", "1", "us:f")
	r.writeInUS(t, "EXPIRE us:f 1000")
	before := r.bytes.Load()
	for i := range writes {
		r.writeInUS(t, fmt.Sprint("BF.ADD us:f ", i))
	}
	if sent := r.bytes.Load() - before; sent > filterBytes {
		t.Errorf("%d writes took %d bytes", writes, sent)
	}
	r.wantEqual(t, "us:f")
}

func TestPrimaryRegionReplacesObjects(t *testing.T) {
	r := startPatternRegions(t)
	r.writeInUS(t, "VADD us:k VALUES 1 1 a")
	for _, commands := range [][]string{
		{"VREM us:k a", "RPUSH us:k a b"}, {"LPOP us:k 2", "FT.SUGADD us:k a 1"}, {"FT.SUGDEL us:k a", "HSET us:k a 1"},
		{"HDEL us:k a", "VADD us:k VALUES 1 1 a"}, {"VREM us:k a", "VADD us:k VALUES 2 1 1 b"}, {"VREM us:k b"},
	} {
		r.writeInUS(t, append(append([]string{"MULTI"}, commands...), "EXEC")...)
		r.wantEqual(t, "us:k")
	}
}

func TestCompactionInPrimaryRegion(t *testing.T) {
	r := startPatternRegions(t, "--quorate-initial-groups", "4")
	for _, key := range []string{"us:{a}", "us:{b}"} {
		r.writeInUS(t, "TS.ADD "+key+" 1 1", "TS.CREATE "+key+"sum", "TS.CREATERULE "+key+" "+key+"sum AGGREGATION sum 10")
	}
	for _, commands := range [][]string{
		{"TS.MADD us:{a} 11 2 us:{b} 11 2", "TS.INCRBY us:{a} 1 TIMESTAMP 21", "TS.DEL us:{a} 1 1"},
		{"MULTI", "TS.ALTER us:{a}sum LABELS a 1", "TS.ALTER us:{b}sum LABELS b 1", "TS.MADD us:{a} 31 2 us:{b} 31 2", "EXEC"},
	} {
		r.writeInUS(t, commands...)
		r.wantEqual(t, "us:{a}", "us:{b}", "us:{a}sum", "us:{b}sum")
	}
	r.eu.await(t, "OK", "REGIONS", "HOME", "us:{a}sum", "eu")
	refused(t, r.us, `the key "us:{a}sum"`, "TS.ADD", "us:{a}", "41", "1")
}

func TestRenamedRuleInPrimaryRegion(t *testing.T) {
	r := startPatternRegions(t, "--quorate-initial-groups", "4")
	for _, command := range []string{
		"TS.ADD us:{a} 1 1", "TS.CREATE us:{b}", "TS.CREATERULE us:{a} us:{b} AGGREGATION sum 10",
		"RENAME us:{a} us:{a}2", "RENAME us:{b} us:{c}", "RENAME us:{a}2 us:{c}2", "RENAME us:{c} us:{c}3", "TS.ADD us:{c}2 11 1",
	} {
		r.writeInUS(t, command)
		r.wantEqual(t, "us:{a}", "us:{a}2", "us:{b}", "us:{c}", "us:{c}2", "us:{c}3")
	}
}
