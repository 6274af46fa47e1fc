package main

// -types measures the probabilistic types, time series and suggestions, at two sizes. No other server
// with these types is available, so a set with as many members is the reference. One client sends
// pipelines to a node without fsync.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// A typeCase lists commands in which {size} is the number of items, {i} one of them, {x} a value that
// changes slowly, and {r} a random one.
type typeCase struct{ create, write, read string }

var typeCases = []typeCase{
	{"PING", "SADD k item{i}", "SISMEMBER k item{i}"},
	{"BF.RESERVE k 0.01 {size}", "BF.ADD k item{i}", "BF.EXISTS k item{i}"},
	{"CF.RESERVE k {size}", "CF.ADD k item{i}", "CF.EXISTS k item{i}"},
	{"CMS.INITBYDIM k {size} 5", "CMS.INCRBY k item{i} 1", "CMS.QUERY k item{i}"},
	{"TOPK.RESERVE k 100 2000 7 0.9", "TOPK.ADD k item{r}", "TOPK.QUERY k item{r}"},
	{"TDIGEST.CREATE k", "TDIGEST.ADD k {r}", "TDIGEST.QUANTILE k 0.99"},
	{"TS.CREATE k", "TS.ADD k {i}000 {x}", "TS.RANGE k {i}000 + COUNT 10"},
	{"PING", "FT.SUGADD k item{i} {r}", "FT.SUGGET k item{r}"},
}

type typeResult struct{ writes, reads, bytes float64 }

func runTypes(ctx context.Context, o options, out, progress io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "items\twrite\tper second\t/ SADD\tread\tper second\t/ SISMEMBER\tMEMORY USAGE")
	for _, size := range []int{max(o.memoryKeys/10, 1), o.memoryKeys} {
		var set typeResult
		for _, c := range typeCases {
			write, read := strings.Fields(c.write)[0], strings.Fields(c.read)[0]
			fmt.Fprintf(progress, "%s of %d items\n", write, size)
			r, err := c.measure(ctx, o, size)
			if err != nil {
				return fmt.Errorf("%s: %w", write, err)
			}
			set = cmp.Or(set, r)
			fmt.Fprintf(w, "%d\t%s\t%.0f\t%.2f\t%s\t%.0f\t%.2f\t%.0f\n",
				size, write, r.writes, r.writes/set.writes, read, r.reads, r.reads/set.reads, r.bytes)
		}
	}
	return w.Flush()
}

func (c typeCase) measure(ctx context.Context, o options, size int) (r typeResult, err error) {
	node, err := harness.Start(ctx, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Dir: o.dir, Args: []string{"--appendfsync", "no", "--save", ""}})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, node.Stop()) }()
	conn, err := wire.Dial(ctx, node.Addr(0), time.Minute)
	if err != nil {
		return r, err
	}
	defer conn.Close()
	if err := replyError(conn.Do(strings.Fields(strings.ReplaceAll(c.create, "{size}", strconv.Itoa(size)))...)); err != nil {
		return r, err
	}
	if r.writes, err = pipelineRate(ctx, conn, c.write, func(sent int) (int, bool) { return sent, sent < size }); err != nil {
		return r, err
	}
	end := time.Now().Add(o.window)
	r.reads, err = pipelineRate(ctx, conn, c.read, func(int) (int, bool) { return rand.IntN(size), time.Now().Before(end) })
	usage, usageErr := conn.Do("MEMORY", "USAGE", "k")
	r.bytes, _ = strconv.ParseFloat(string(usage.Str), 64) // An error reply is returned below.
	return r, errors.Join(err, replyError(usage, usageErr))
}

// pipelineRate sends a command for each item that next returns, and returns their number per second.
func pipelineRate(ctx context.Context, conn *wire.Conn, command string, next func(sent int) (item int, ok bool)) (_ float64, err error) {
	const batch = 500
	words, start, sent := strings.Fields(command), time.Now(), 0
	args := make([]string, len(words))
	for waiting := batch; waiting == batch && err == nil; sent += waiting {
		for waiting = 0; waiting < batch; waiting++ {
			item, ok := next(sent + waiting)
			if !ok {
				break
			}
			for i, word := range words {
				args[i] = fillIn(word, item)
			}
			conn.Send(args...)
		}
		err = errors.Join(conn.Flush(), ctx.Err())
		for i := 0; i < waiting && err == nil; i++ {
			err = replyError(conn.Receive())
		}
	}
	return float64(sent) / time.Since(start).Seconds(), err
}

func fillIn(word string, item int) string {
	switch before, after, found := strings.Cut(word, "{"); {
	case !found:
		return word
	case after[0] == 'i':
		return before + strconv.Itoa(item+1) + after[2:]
	case after[0] == 'x':
		return strconv.FormatFloat(float64(200+item/100%50+rand.IntN(3))/10, 'f', -1, 64)
	default:
		return before + strconv.Itoa(rand.IntN(1+rand.IntN(1000)))
	}
}
