package travel

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// originKey holds the name of the data set.
const originKey = "origin"

// flushingPrograms is the number of programs that may use commands such as FLUSHDB. More would need
// more databases; see mixed.Databases.
const flushingPrograms = 42

func onceWrite(tag string) string { return "ONCE id" + tag + " GETDEL " + tag + "once" }

func idempotentWrite(tag string) string { return "XADD " + tag + "events IDMP producer first * f v" }

// fill writes what the generator creates seldom or never. Data sets with different origins differ
// in every aspect except for captures, which outlive a restore.
func (s server) fill(t *testing.T, origin string) {
	t.Helper()
	for _, command := range (mixed.Features{Cached: true, Documents: true}).Setup() {
		e2e.Reply(t, s.addr, command...)
	}
	e2e.Reply(t, s.addr, "FUNCTION", "LOAD",
		fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return 1 end)", origin))
	s.do(t, "SET "+originKey+" "+origin, "FT.ALIASADD docs-alias docs", "FT.SYNUPDATE docs group term "+origin,
		"TS.CREATE {a}raw", "TS.CREATE {b}sum", "TS.CREATERULE {a}raw {b}sum AGGREGATION sum 10",
		"TS.MADD {a}raw 1 1 {a}raw 11 2", "SELECT 1", "CHANGES CREATE changes PREFIX {a}1: KEEP 2mb")
	for i, tag := range tags {
		stream := tag + "events"
		s.do(t, fmt.Sprintf("HSET doc:%s n %d body %s v AAAAAAAA", tag, i, origin),
			"SET "+tag+"once "+origin, onceWrite(tag),
			"XGROUP CREATE "+stream+" g 0 MKSTREAM", "XCFGSET "+stream+" IDMP-DURATION 86400",
			idempotentWrite(tag), "XREADGROUP GROUP g reader STREAMS "+stream+" >")
		token := s.do(t, "LEASE ACQUIRE "+tag+":lease holder 3600000").Str
		s.do(t, fmt.Sprintf("FENCE %s:lease %s ATTACH SET %[1]sattached:lease v", tag, token))
	}
}

// runPrograms runs a range of generated programs after fill. Other tests check their replies.
func (s server) runPrograms(t *testing.T, r *rand.Rand, from, to int) {
	t.Helper()
	const atOnce = 4
	seed, features := r.Uint64(), mixed.DrawFeatures(r)
	features.Once, features.Links, features.NoSwaps = true, true, true
	features.LargestValue = min(features.LargestValue, 600) // Low limits make more data slow.
	target := &mixed.Server{Sharded: true, Addrs: func() []string { return []string{s.addr} },
		Dial: func(addr string) (*wire.Conn, error) { return wire.Dial(t.Context(), addr, e2e.Timeout) }}
	histories := make([]*mixed.History, to-from)
	var clients sync.WaitGroup
	for first := range atOnce {
		clients.Go(func() { // Waited for below.
			for n, f := from+first, features; n < to; n += atOnce {
				f.AllKeys = n < flushingPrograms
				histories[n-from] = mixed.Run(target, mixed.Generate(seed, n, f))
			}
		})
	}
	clients.Wait()
	if answered := mixed.Counts(histories)[0]; answered < len(histories) {
		t.Fatalf("%d programs got only %d replies", len(histories), answered)
	}
}
