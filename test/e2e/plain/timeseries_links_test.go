package plain

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// seriesSamples makes an uncompressed series large enough to stay in its shard.
const seriesSamples = 6000

// linkedCommands use the series $x and $y of one slot, and the increasing timestamp $t.
var linkedCommands = []string{
	"TS.ADD $x $t 1", "TS.INCRBY $x 2 TIMESTAMP $t", "TS.MADD $x $t 3 $y $t 4", "TS.ADD $x 6003 1 ON_DUPLICATE SUM",
	"TS.DEL $x 6000 6010", "TS.GET $x LATEST", "TS.RANGE $x 6000 + LATEST", "TS.INFO $x", "TS.GET $x",
	"EXISTS $x", "EXPIRE $x 100000", "INCR n$x", "DBSIZE",
}

// linkChanges change the rules, or concern all keys. They are rare, so that most transactions find some.
var linkChanges = []string{
	"DEL $x", "RENAME $x $y", "COPY $x $y REPLACE", "TS.DELETERULE $x $y", "TS.CREATERULE $x $y AGGREGATION sum 10",
	"SWAPDB 0 1; TS.INFO $x; SWAPDB 0 1", "SELECT 1; FLUSHDB; SELECT 0",
}

// TestLinkedSeriesAcrossShards compares random transactions on series with compaction rules with the
// same transactions on one shard.
func TestLinkedSeriesAcrossShards(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(seeds.New(t), 0))
		one, four := e2e.DialNode(t, e2e.StartStandalone(t), 0), e2e.DialAll(t, startPlainShards(t, 4))
		memory := regexp.MustCompile(`memoryUsage \d+`)
		compare := func(commands ...string) {
			want, got := pipelineOf(t, one, commands), pipelineOf(t, four[r.IntN(len(four))], commands)
			if memory.ReplaceAllString(got, "") != memory.ReplaceAllString(want, "") {
				t.Fatalf("%.100q:\n got %.2000s\nwant %.2000s", commands, got, want)
			}
		}
		for range e2e.Scaled(60, 6) {
			compare("FLUSHALL")
			for _, tag := range "abcd" {
				compare(linkedSeries(tag, r.IntN(4) > 0)...)
			}
			now := seriesSamples
			for range 50 {
				tx := []string{"MULTI"}
				for range 2 + r.IntN(4) {
					now += r.IntN(6)
					tx = append(tx, strings.Split(drawLinked(r, now), ";")...)
				}
				compare(append(tx, "EXEC")...)
			}
			compare("TS.MRANGE 5990 + LATEST FILTER l=1")
		}
	})
}

// TestRulesBetweenShards compares rules whose destinations are in other shards with the same rules on
// one shard. Late samples need longer excerpts of the destinations.
func TestRulesBetweenShards(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(seeds.New(t), 0))
		one, four := e2e.DialNode(t, e2e.StartStandalone(t), 0), e2e.DialAll(t, startPlainShards(t, 4))
		compare := func(format string, args ...any) {
			commands := strings.Split(fmt.Sprintf(format, args...), ";")
			if want, got := pipelineOf(t, one, commands), pipelineOf(t, four[r.IntN(len(four))], commands); got != want {
				t.Fatalf("%.100q:\n got %.2000s\nwant %.2000s", commands, got, want)
			}
		}
		for source := range 4 {
			compare("TS.CREATE s%d DUPLICATE_POLICY LAST", source)
			for i, aggregator := range []string{"sum", "twa", "max"} {
				compare("TS.CREATE %s%d RETENTION %d LABELS l 1", aggregator, source, i*900)
				compare("TS.CREATERULE s%d %s%[1]d AGGREGATION %s 10", source, aggregator)
			}
		}
		now := 2000
		sample := func() string {
			now += r.IntN(6)
			return fmt.Sprintf("s%d %d %s", r.IntN(4), now-r.IntN(oneOf(r, []int{1, 1, 1, 30, 2000})), oneOf(r, []string{"1", "2.5", "7", "nan"}))
		}
		for i := range e2e.Scaled(6000, 500) {
			switch r.IntN(20) {
			case 0:
				compare("TS.DEL %s%d %d %d", oneOf(r, []string{"s", "sum"}), r.IntN(4), now-60, now-r.IntN(60))
			case 1, 2:
				compare("MULTI; TS.ADD %s; TS.ADD %s; TS.RANGE sum0 - + COUNT 1; EXEC", sample(), sample())
			case 3, 4, 5:
				compare("TS.ADD %s; TS.ADD %s; TS.ADD %s", sample(), sample(), sample())
			default:
				compare("TS.MADD %s %s %s", sample(), sample(), sample())
			}
			if i%20 == 19 {
				compare("TS.MRANGE - + FILTER l=1")
			}
		}
	})
}

// TestLatestWaitsForItsSource reads LATEST beside a write, while other transactions lock the source.
func TestLatestWaitsForItsSource(t *testing.T) {
	c := startPlainShards(t, 4)
	for _, tag := range "abcd" {
		pipelineOf(t, e2e.DialNode(t, c, 0), linkedSeries(tag, false))
	}
	for i, text := range []string{
		"TS.ADD 0# 1 1 ON_DUPLICATE SUM; MSET w{a} 1 w{b} 1 w{c} 1 w{d} 1",
		"TS.GET 1# LATEST; INCR r#", "TS.GET 1# LATEST; INCR r{b}",
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			conn := e2e.DialNode(t, c, i)
			for n := range 400 {
				tx := "MULTI;" + strings.ReplaceAll(text, "#", "{"+string("abcd"[n%4])+"}") + ";EXEC"
				if got := pipelineOf(t, conn, strings.Split(tx, ";")); strings.Contains(got, "ERR") {
					t.Fatalf("%s: %s", tx, got)
				}
			}
		})
	}
}

// linkedSeries returns the commands that create a source with two rules.
func linkedSeries(tag rune, large bool) []string {
	var text strings.Builder
	text.WriteString("TS.CREATE 0# ENCODING UNCOMPRESSED LABELS l 1; TS.MADD 0# 0 0")
	for i := 1; large && i < seriesSamples; i++ {
		fmt.Fprintf(&text, " 0# %d 1", i)
	}
	text.WriteString("; TS.CREATE 1# LABELS l 1; TS.CREATERULE 0# 1# AGGREGATION sum 10" +
		"; TS.CREATE 2# LABELS l 1; TS.CREATERULE 0# 2# AGGREGATION count 50")
	return strings.Split(strings.ReplaceAll(text.String(), "#", "{"+string(tag)+"}"), ";")
}

func drawLinked(r *rand.Rand, now int) string {
	from, tag := linkedCommands, "abcd"[r.IntN(4)]
	if r.IntN(12) == 0 {
		from = linkChanges
	}
	key := func() string { return fmt.Sprintf("%c{%c}", "0001123"[r.IntN(7)], tag) }
	return strings.NewReplacer("$x", key(), "$y", key(), "$t", strconv.Itoa(now)).Replace(from[r.IntN(len(from))])
}

// pipelineOf sends commands, and returns their replies as one line.
func pipelineOf(t *testing.T, conn *wire.Conn, commands []string) string {
	t.Helper()
	for _, command := range commands {
		conn.Send(strings.Fields(command)...)
	}
	e2e.Must(t, conn.Flush())
	replies := make([]string, len(commands))
	for i := range replies {
		reply, err := conn.Receive()
		e2e.Must(t, err)
		replies[i] = oneLine(reply)
	}
	return strings.Join(replies, " ")
}
