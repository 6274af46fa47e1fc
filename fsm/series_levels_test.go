package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// A correction has commands that are separated by semicolons, and a part of the last reply at levels
// 7 and 8. Neither reply may contain the part of the other. Line breaks count as spaces.
type correction struct{ commands, before, after string }

func checkCorrections(t *testing.T, all []correction) {
	for _, c := range all {
		parts := []string{c.before, c.after}
		for i, level := range []rules.Level{rules.TimeSeries, rules.SeriesAsInRedis} {
			p, got := newPair(t, Options{}), ""
			p.level = level
			for line := range strings.SplitSeq(c.commands, ";") {
				got = strings.ReplaceAll(p.doWords(line), "\r\n", " ")
			}
			if !strings.Contains(got, parts[i]) || strings.Contains(got, parts[1-i]) {
				t.Errorf("level %d: %.200s: got %.200q, want %q", level, c.commands, got, parts[i])
			}
		}
	}
}

// numberedWords repeats a format for the numbers below n.
func numberedWords(format string, n int) string {
	var b []byte
	for i := range n {
		b = fmt.Appendf(b, format, i)
	}
	return string(b)
}

func TestSeriesCorrections(t *testing.T) {
	const rule = "TS.CREATE s RETENTION 100;TS.CREATE d;TS.CREATERULE s d AGGREGATION "
	long := rule + "sum 9000;TS.MADD" + numberedWords(" s %d 1", 620)
	checkCorrections(t, []correction{
		{long + ";TS.DEL s 550 +;TS.ADD s 500 1 ON_DUPLICATE LAST", ":500", "summary"},
		{long + ";TS.DEL s 550 +;TS.DEL s 512 +", ":38", "summary"},
		{long + ";TS.ALTER s RETENTION 0;TS.DEL s 500 520", ":21", "summary"},
		{"TS.CREATE s LABELS a one IGNORE 1 2 LABELS a two;TS.INFO s", "two", "one"},
		{"TS.ADD s 1 1 LABELS a b COMPRESSED DUPLICATE_POLICY SUM;TS.ADD s 1 2;TS.GET s", "+2", "+3"},
		{"TS.CREATE s LABELS encoding utf8 retention 55;TS.INFO s", "retentionTime :0", "retentionTime :55"},
		{"TS.CREATE s LABELS a b RETENTION x", "OK", "RETENTION"},
		{"TS.CREATE s LABELS a b CHUNK_SIZE 1", "OK", "CHUNK_SIZE"},
		{"TS.CREATE s LABELS a b ignore 1 2 UNCOMPRESSED;TS.INFO s", "+compressed", "+uncompressed"},
		{"TS.CREATE s RETENTION 55 RETENTION 66 LABELS retention 77;TS.INFO s", ":66 ", ":55 "},
		{"TS.INCRBY s 1 LABELS a b TIMESTAMP 7;TS.RANGE s 0 9", "*0", ":7"},
		{"TS.INCRBY s 1 TIMESTAMP 7 TIMESTAMP *;TS.RANGE s 0 9", "*0", ":7"},
		{"TS.ADD s 1 1;TS.ADD s 1 2 LABELS a b on_duplicate sum;TS.GET s", "+1", "+3"},
		{"TS.CREATE s;TS.ADD s 1 1 LABELS a (", "LABELS", ":1"},
		{"TS.ADD s 1 1;TS.ADD s 1 nan ON_DUPLICATE LAST;TS.GET s", "NaN", "+1"},
		{"TS.ADD s 1 nan;TS.ADD s 1 1 ON_DUPLICATE FIRST;TS.GET s", "NaN", "+1"},
		{"TS.ADD s 1 -nan", "invalid", ":1"},
		{"TS.ADD s 1 1 IGNORE 5 5;TS.ADD s 2 2 ON_DUPLICATE LAST", ":2", ":1"},
		{"TS.ADD s 1 1;TS.RANGE s - + AGGREGATION countnan 5", "+0", "*0"},
		{"TS.ADD s 1 1;TS.RANGE s - + BUCKETTIMESTAMP + EMPTY", "ERR", "+1"},
		{"TS.ADD s 1 1;TS.RANGE s - + AGGREGATION sum 5 AGGREGATION range 5", "+0", "+1"},
		{"TS.ADD s 1 1;TS.ADD s 99 2;TS.RANGE s 20 49 AGGREGATION last 10 EMPTY", "*0", "*3 *2 :20 +1"},
		{rule + "countnan 5;TS.MADD s 1 1 s 9 1;TS.GET d", "+0", "*0"},
		{rule + "min,max 5", "Unknown", "exactly one"},
		{rule + "sum 50;TS.MADD s 1 1 s 140 1 s 230 1;TS.DEL s 0 170", ":1", "retention"},
		{rule + "sum 1;TS.MADD" + numberedWords(" s %d 1", 12_000), "again", ":11999"},
		{rule + "sum 9000;TS.MADD" + numberedWords(" s %d 1", 2000) + ";TS.INFO s", "chunkCount :4", "chunkCount :1"},
	})
}

func TestSketchCorrections(t *testing.T) {
	checkCorrections(t, []correction{
		{"SET k v;BF.MEXISTS k a", "WRONGTYPE", "*1 :0"},
		{"SET k v;CF.COUNT k a", "WRONGTYPE", ":0"},
		{"CF.RESERVE k 99 BUCKETSIZE 3 BUCKETSIZE 4;CF.DEBUG k", "bktsize:4", "bktsize:3"},
		{"CF.RESERVE k 10000000;CF.INSERT k ITEMS x x x x x;CF.DEL k x;CF.COMPACT k", "steps", "OK"},
		{"CMS.INITBYDIM k 9 2;CMS.INCRBY k a 7 a 9223372036854775807;CMS.QUERY k a", ":7", ":4294967295"},
		{"CMS.INITBYDIM k 10000 10;CMS.MERGE k 1001" + strings.Repeat(" k", 1001), "steps", "OK"},
		{"TOPK.RESERVE k 5 2000 7 0.9;TOPK.INCRBY k" + numberedWords(" %d 50000", 300), "steps", "*300"},
		{"TDIGEST.CREATE k;TDIGEST.ADD k" + numberedWords(" %d", 500) + ";TDIGEST.MERGE m 6300" + strings.Repeat(" k", 6300), "steps", "OK"},
		{"TDIGEST.CREATE k;TDIGEST.MERGE m 1 k COMPRESSION 11 COMPRESSION 22;TDIGEST.INFO m", ":22 ", ":11 "},
	})
}
