package docs

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// figures are those that stand in two places: in a page, and in the table that a run was written into.
var figures = []struct {
	page, text          string // a part of the page, with {} for the figure and # for others
	source, row, column string
	unit                float64 // of the page, in the table's; 0 is 1
}{
	{"README.md", "| Redis 7.0 | {} |", "docs/performance.md", "SET 50x1", "vs redis-repl", 0},
	{"README.md", "| Redis 7.0 | # | {} |", "docs/performance.md", "SET 50x1", "vs redis-repl (1 ms)", 0},
	{"README.md", "| Redis 7.0 | # | # | {} |", "docs/performance.md", "GET 50x1", "vs redis-repl", 0},
	{"README.md", "| Redis 7.0 | # | # | # | {} |", "docs/performance.md", "GET 50x1", "vs redis-repl (1 ms)", 0},
	{"README.md", "| Valkey 9.1 | {} |", "docs/performance.md", "SET 50x1", "vs valkey-repl", 0},
	{"README.md", "| Valkey 9.1 | # | {} |", "docs/performance.md", "SET 50x1", "vs valkey-repl (1 ms)", 0},
	{"README.md", "| Valkey 9.1 | # | # | {} |", "docs/performance.md", "GET 50x1", "vs valkey-repl", 0},
	{"README.md", "| Valkey 9.1 | # | # | # | {} |", "docs/performance.md", "GET 50x1", "vs valkey-repl (1 ms)", 0},
	{"README.md", "| etcd 3.4 | {} |", "docs/performance.md", "SET 50x1", "vs etcd-leader", 0},
	{"README.md", "| etcd 3.4 | # | {} |", "docs/performance.md", "SET 50x1", "vs etcd-leader (1 ms)", 0},
	{"README.md", "the largest node needs {} MiB", "docs/performance.md", "steady", "MiB: peak, at the end", 0},
	{"README.md", "where Valkey needs {} MiB", "docs/performance.md", "steady", "Valkey, MiB", 0},
	{"README.md", "Valkey peaks at {} MiB", "docs/performance.md", "churn", "Valkey, MiB", 0},
	{"README.md", "accept writes again in {} ms (median)", "docs/performance.md", "cluster mode, three nodes", "`kill -9`", 0},
	{"README.md", "with three Sentinels needs {} s", "docs/performance.md", "the same, three Sentinels, `down-after-milliseconds 500`", "`kill -9`", 1000},
	{"docs/reliability.md", "both modes | {} |", "test/jepsen/figures.txt", "98", "runs", 0},
	{"docs/reliability.md", "both modes | # | {} |", "test/jepsen/figures.txt", "98", "hours", 0},
	{"docs/reliability.md", "both modes | # | # | {} |", "test/jepsen/figures.txt", "98", "acknowledged", 0},
}

var (
	numberForm = `(\d[\d,]*(?:\.\d+)?)`
	numberIn   = regexp.MustCompile(numberForm)
	between    = regexp.MustCompile(`\s*\|\s*`) // columns of a table
)

// TestFigures: the tables have the figures that pages repeat.
func TestFigures(t *testing.T) {
	for _, f := range figures {
		form := strings.NewReplacer(`\{\}`, numberForm, "#", `[\d.,]+`).Replace(regexp.QuoteMeta(f.text))
		m := regexp.MustCompile(form).FindStringSubmatch(read(t, f.page))
		if m == nil {
			t.Errorf("%s has no %q: if the sentence is another one now, so must be this test", f.page, f.text)
			continue
		}
		source := cellOf(read(t, f.source), f.row, f.column)
		want, unit := number(numberIn.FindString(source)), max(f.unit, 1)
		_, decimals, _ := strings.Cut(m[1], ".")
		if last := math.Pow10(-len(decimals)); math.IsNaN(want) || math.Abs(number(m[1])-want/unit) > last*0.501 {
			t.Errorf("%s: %s in %q, and %q in %s, row %s, column %s", f.page, m[1], f.text, source, f.source, f.row, f.column)
		}
	}
}

// cellOf returns a cell of the first table of a text that has this column and row. Rows are known by their first cell.
func cellOf(text, row, column string) string {
	at := -1
	for line := range strings.Lines(text) {
		cells := between.Split(strings.TrimSpace(line), -1)
		for i, c := range cells {
			if c == column {
				at = i
			}
		}
		if len(cells) < 2 {
			at = -1 // the table has ended
		}
		if at >= 0 && at < len(cells) && strings.HasPrefix(line, "| "+row+" |") {
			return cells[at]
		}
	}
	return ""
}

// number returns what a text such as 12,345.6 says, or NaN.
func number(text string) float64 {
	n, err := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64)
	if err != nil {
		return math.NaN()
	}
	return n
}
