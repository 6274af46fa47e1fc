package main

// -search measures queries on generated documents, at two sizes. No server with a comparable query engine
// is available, so HGETALL in the same run is the reference. The node has no persistence, so that a
// write's latency shows how long it has waited for a query, and not for the disk.

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

var searchFlags = []string{"seconds", "dir", "memory-keys"}

const (
	searchSchema = "FT.CREATE i SCHEMA body TEXT kind TAG owner TAG price NUMERIC place GEO " +
		"v VECTOR FLAT 6 TYPE FLOAT32 DIM 32 DISTANCE_METRIC L2"
	searchDim, searchWords, searchVocabulary = 32, 20, 100_000
)

// searchCases have a name, a command, a query and options. The words' frequencies follow Zipf's law.
var searchCases = [][4]string{
	{"one tag of ten documents", "FT.SEARCH", "@owner:{7}", ""},
	{"count of a tag (1%)", "FT.SEARCH", "@kind:{7}", "LIMIT 0 0"},
	{"tag and range, sorted", "FT.SEARCH", "@kind:{7} @price:[0 500]", "SORTBY price"},
	{"circle of 20 km", "FT.SEARCH", "@place:[5 45 20 km]", ""},
	{"rare word, ranked", "FT.SEARCH", "w5000", ""},
	{"two common words, ranked", "FT.SEARCH", "w10 w20", ""},
	{"most common word, ranked", "FT.SEARCH", "w0", ""},
	{"phrase", "FT.SEARCH", `"w10 w20"`, ""},
	{"prefix of 111 words", "FT.SEARCH", "w123*", ""},
	{"fuzzy word", "FT.SEARCH", "%w54321%", ""},
	{"all, sorted by a number", "FT.SEARCH", "*", "SORTBY price"},
	{"all, grouped by a tag", "FT.AGGREGATE", "*", "GROUPBY 1 @kind REDUCE AVG 1 @price"},
	{"exact KNN of a tag (1%)", "FT.SEARCH", "@kind:{7}=>[KNN 10 @v $q]", ""},
	{"exact KNN of all", "FT.SEARCH", "*=>[KNN 10 @v $q]", ""},
}

func randomVector(r *rand.Rand) string {
	var b []byte
	for range searchDim {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(r.Float32()))
	}
	return string(b)
}

// A searchRun is the benchmark for one number of documents.
type searchRun struct {
	options
	docs           int
	node           *harness.Cluster
	reader, writer *wire.Conn
	out            io.Writer
}

func runSearch(ctx context.Context, o options, out, progress io.Writer) error {
	for _, docs := range []int{max(o.memoryKeys/10, 1), o.memoryKeys} {
		fmt.Fprintf(progress, "search: %d documents\n", docs)
		if err := (&searchRun{options: o, docs: docs, out: out}).run(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *searchRun) run(ctx context.Context) (err error) {
	args := []string{"--appendfsync", "no", "--save", "", "--search-timeout", "0", "--search-default-dialect", "2"}
	if s.node, err = harness.Start(ctx, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Dir: s.dir, Args: args}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.node.Stop()) }()
	for _, conn := range []**wire.Conn{&s.reader, &s.writer} {
		if *conn, err = wire.Dial(ctx, s.node.Addr(0), 10*time.Minute); err != nil {
			return err
		}
		defer (*conn).Close()
	}
	if err := s.build(ctx); err != nil {
		return err
	}
	if err := s.queries(ctx); err != nil {
		return err
	}
	return s.rebuild(ctx)
}

// rebuild times FT.ALTER, and then a restart with 200 more indexes that have no documents.
func (s *searchRun) rebuild(ctx context.Context) error {
	start := time.Now()
	err := replyError(s.reader.Do("FT.ALTER", "i", "SCHEMA", "ADD", "price", "AS", "cost", "NUMERIC"))
	answer := func(what, query string) {
		err = errors.Join(err, replyError(wire.Once(ctx, s.node.Addr(0), 10*time.Minute, "FT.SEARCH", "i", query)))
		fmt.Fprintf(s.out, "first answer %s: %.3f s\n", what, time.Since(start).Seconds())
	}
	answer("after FT.ALTER, on an old field", "@owner:{7}")
	answer("after FT.ALTER, on the new field", "@cost:[7 7]")
	for i := range 200 {
		name := fmt.Sprint("tenant", i)
		err = errors.Join(err, replyError(s.reader.Do("FT.CREATE", name, "PREFIX", "1", name, "SCHEMA", "kind", "TAG")))
	}
	err = errors.Join(err, s.node.Terminate(0))
	start = time.Now()
	err = errors.Join(err, s.node.Restart(0), poll.Until(ctx, 10*time.Minute, func() error {
		return replyError(wire.Once(ctx, s.node.Addr(0), time.Minute, "EXISTS", "doc:0"))
	}))
	fmt.Fprintf(s.out, "first read of a key after a restart: %.3f s\n", time.Since(start).Seconds())
	answer("after a restart with 201 indexes", "@owner:{7}")
	return err
}

func replyError(r wire.Reply, err error) error {
	if err == nil && r.IsError() {
		return errors.New(string(r.Str))
	}
	return err
}

// fill writes documents with random content, and returns their number per second.
func (s *searchRun) fill(docs int, seed uint64) (rate float64, err error) {
	const batch = 200
	r, start := rand.New(rand.NewPCG(seed, 0)), time.Now()
	words := rand.NewZipf(r, 1.01, 1, searchVocabulary-1)
	for first := 0; first < docs && err == nil; first += batch {
		for i := first; i < min(first+batch, docs); i++ {
			var body []byte
			for range searchWords {
				body = strconv.AppendUint(append(body, " w"...), words.Uint64(), 10)
			}
			s.writer.Send("HSET", fmt.Sprint("doc:", i), "body", string(body), "kind", fmt.Sprint(r.IntN(100)), "owner", fmt.Sprint(i/10),
				"price", fmt.Sprint(r.IntN(1000)), "place", fmt.Sprintf("%.4f,%.4f", 10*r.Float64(), 40+10*r.Float64()), "v", randomVector(r))
		}
		err = s.writer.Flush()
		for i := first; i < min(first+batch, docs) && err == nil; i++ {
			err = replyError(s.writer.Receive())
		}
	}
	return float64(docs) / time.Since(start).Seconds(), err
}

// memory returns the server's estimate and its resident memory, in bytes for each document.
func (s *searchRun) memory(ctx context.Context) (used, resident int64, err error) {
	retry.Sleep(ctx, restSeconds*time.Second)
	if err := replyError(s.reader.Do("MEMORY", "PURGE")); err != nil {
		return 0, 0, err
	}
	info, err := s.reader.Do("INFO", "memory")
	if _, after, _ := strings.Cut(string(info.Str), "used_memory:"); err == nil {
		_, err = fmt.Sscan(after, &used)
	}
	if err == nil {
		resident, err = harness.ResidentBytes(s.node.Pids())
	}
	return used / int64(s.docs), resident / int64(s.docs), err
}

func (s *searchRun) build(ctx context.Context) error {
	plain, fillErr := s.fill(s.docs, 1)
	usedBefore, residentBefore, err := s.memory(ctx)
	start := time.Now()
	if err := errors.Join(fillErr, err, replyError(s.reader.Do(strings.Fields(searchSchema)...)),
		replyError(s.reader.Do("FT.SEARCH", "i", "*", "LIMIT", "0", "0"))); err != nil {
		return err
	}
	took := time.Since(start)
	used, resident, err := s.memory(ctx)
	indexed, fillErr := s.fill(s.docs/10+1, 2)
	fmt.Fprintf(s.out, "\n%d documents of %d bytes\nbuilding the index: %.1f s\nindex memory for each document: %d bytes counted, %d resident\n"+
		"documents written per second: %.0f without the index, %.0f with it\n\n",
		s.docs, usedBefore, took.Seconds(), used-usedBefore, resident-residentBefore, plain, indexed)
	return errors.Join(err, fillErr)
}

// latencies repeats a command for the window, and returns its sorted times in milliseconds.
func (s *searchRun) latencies(ctx context.Context, conn *wire.Conn, pause time.Duration, args ...string) (ms []float64, err error) {
	for end := time.Now().Add(s.window); err == nil && (len(ms) < 3 || time.Now().Before(end)); time.Sleep(pause) {
		start := time.Now()
		err = errors.Join(replyError(conn.Do(args...)), ctx.Err())
		ms = append(ms, time.Since(start).Seconds()*1000)
	}
	slices.Sort(ms)
	return ms, err
}

func (s *searchRun) queries(ctx context.Context) error {
	w, reference := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0), 0.0
	fmt.Fprintln(w, "query\tmedian ms\t/ HGETALL\tconcurrent write: p99 ms\tmax ms")
	measure := func(name string, args ...string) error {
		var writes []float64
		done := make(chan error)
		go func() { // Awaited below.
			var err error
			writes, err = s.latencies(ctx, s.writer, time.Millisecond, "HINCRBY", "doc:0", "price", "1")
			done <- err
		}()
		reads, err := s.latencies(ctx, s.reader, 0, args...)
		median := reads[len(reads)/2]
		if err = errors.Join(err, <-done); reference == 0 {
			reference = median
		}
		fmt.Fprintf(w, "%s\t%.2f\t%.0f\t%.1f\t%.1f\n", name, median, median/reference, writes[len(writes)*99/100], writes[len(writes)-1])
		return err
	}
	err, vector := measure("HGETALL", "HGETALL", "doc:0"), randomVector(rand.New(rand.NewPCG(3, 0)))
	for _, c := range searchCases {
		if err == nil {
			err = measure(c[0], append([]string{c[1], "i", c[2], "PARAMS", "2", "q", vector}, strings.Fields(c[3])...)...)
		}
	}
	return errors.Join(err, w.Flush())
}
