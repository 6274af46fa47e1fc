package timeseries

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/test/seeds"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, s *Series, args string, reverse bool) (all []Sample) {
	t.Helper()
	q, err := ParseRange(bytes.Fields([]byte(args)), reverse)
	noError(t, err)
	rows, err := q.Evaluate(s, new(FullBudget))
	noError(t, err)
	for i, at := range rows.times {
		all = append(all, Sample{at, rows.values[i]})
	}
	return all
}

func identical(a, b Sample) bool {
	return a.Time == b.Time && (math.Float64bits(a.Value) == math.Float64bits(b.Value) || isNaN(a) && isNaN(b))
}

// expect checks a range in both directions.
func expect(t *testing.T, s *Series, args string, want []Sample) {
	t.Helper()
	got, back := read(t, s, args, false), read(t, s, args, true)
	if slices.Reverse(back); !slices.EqualFunc(got, back, identical) || len(got) != len(want) {
		t.Fatalf("%s: got %v, and %v in reverse, want %v", args, got, back, want)
	}
	for i, g := range got {
		if w := want[i]; g.Time != w.Time || isNaN(g) != isNaN(w) || math.Abs(g.Value-w.Value) > 1e-7 {
			t.Fatalf("%s: got %v, want %v", args, g, w)
		}
	}
}

func reload(t *testing.T, s *Series) *Series {
	t.Helper()
	var o keyspace.Object
	var err error
	for part := range s.Encode(100) {
		o, err = decode(encodingVersion, o, part)
		noError(t, err)
	}
	o, err = decode(encodingVersion, o, nil)
	if noError(t, err); o.MemUsage() != s.MemUsage() {
		t.Fatalf("%d bytes became %d", s.MemUsage(), o.MemUsage())
	}
	return o.(*Series)
}

// A trial changes a series with one rule, and its model.
type trial struct {
	*rand.Rand
	rule                Rule
	source, destination *Series
	model               model
}

func newTrial(r *rand.Rand, a Aggregator, retention int64) *trial {
	c := Defaults()
	rule := Rule{Buckets: Buckets{[]int64{7, 100, 2500, 6000}[r.IntN(4)], r.Int64N(50)}, Aggregator: a}
	c.Retention, c.Uncompressed, c.Links.Rules = retention, r.IntN(4) == 0, []Rule{rule}
	return &trial{r, rule, New(c), New(Defaults()), model{}}
}

func (x *trial) step() {
	last, _ := x.source.Last()
	in := Sample{last.Time + x.Int64N(8), float64(x.IntN(2000)-1000) / 10}
	var changes []Change
	switch kind := x.IntN(100); {
	case kind == 0:
		from := max(in.Time-x.Int64N(1<<x.IntN(13)), 0)
		to := from + x.Int64N(1<<x.IntN(10))
		if x.source.config.Retention > 0 { // Deleting the newest sample would reveal expired ones.
			from, to = max(from, x.source.cutoff()), min(to, last.Time-1)
		}
		if n, _ := x.source.Count(from, to); n > 0 {
			first, last := x.source.Delete(from, to)
			changes = x.rule.AfterDelete(x.source, x.destination, first, last)
		}
		x.model.delete(from, to)
	case kind < 10:
		in.Time = max(in.Time-x.Int64N(1<<x.IntN(13)), 0)
		fallthrough
	default:
		changes = x.put(in, last.Time)
	}
	for _, c := range changes {
		x.destination.Apply(c)
	}
}

func (x *trial) put(in Sample, previous int64) (changes []Change) {
	if x.IntN(10) == 0 {
		in.Value = math.NaN()
	}
	_, exists := x.model[in.Time]
	if retention := x.source.config.Retention; (retention == 0 || in.Time >= previous-retention) && (!exists || !isNaN(in)) {
		x.model[in.Time] = in.Value
	}
	if in, put, _ := x.source.Resolve(in, KeepLast); put {
		affected := x.rule.Affected(x.source, in.Time)
		if x.source.Put(in); affected {
			changes = x.rule.AfterPut(x.source, x.destination, in.Time, previous)
		}
		x.source.Trim()
	}
	return changes
}

func (x *trial) check(t *testing.T) {
	newest, r := x.model.newest(), x.rule
	all := x.model.between(0, MaxTime)
	closed := slices.DeleteFunc(modelBuckets(all, r.Aggregator, r.Buckets, 0, MaxTime),
		func(s Sample) bool { return s.Time >= r.start(newest) })
	expect(t, x.destination, "- +", closed)
	if retention := x.source.config.Retention; retention > 0 {
		all = x.model.between(newest-retention, MaxTime)
	}
	expect(t, x.source, "- +", all)
	from, to := x.Int64N(newest/2+1), newest+9-x.Int64N(newest/4+1)
	args := fmt.Sprint(from, to, " ALIGN ", r.Align, " AGGREGATION ", r.Aggregator, r.Duration)
	expect(t, x.source, args, modelBuckets(all, r.Aggregator, r.Buckets, from, to))
	if len(all) == 0 {
		return
	}
	a, b := all[x.IntN(len(all))], all[x.IntN(len(all))]
	expect(t, x.source, fmt.Sprint("- + FILTER_BY_TS ", a.Time, b.Time), model{a.Time: a.Value, b.Time: b.Value}.between(0, MaxTime))
	all = slices.DeleteFunc(all, func(s Sample) bool { return isNaN(s) || s.Value < 0 })
	expect(t, x.source, args+" FILTER_BY_VALUE 0 inf", modelBuckets(all, r.Aggregator, r.Buckets, from, to))
}

func TestSeriesAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for a := range aggTWA + 1 {
		for _, retention := range []int64{0, 60, 3000} {
			t.Run(fmt.Sprint(a, "/", retention), func(t *testing.T) {
				x := newTrial(r, a, retention)
				for range 4 {
					clone, before := x.source.clone(), read(t, x.source, "- +", false)
					for range 600 {
						x.step()
					}
					expect(t, clone, "- +", before)
					clone.Put(Sample{MaxTime, 1})
					x.check(t)
					x.source = reload(t, x.source)
				}
			})
		}
	}
}

func TestCompressionIsLossless(t *testing.T) {
	r, m, s := rand.New(rand.NewPCG(seeds.New(t), 0)), model{0: 0, MaxTime: 1}, New(Defaults())
	for range 20_000 {
		values := []float64{
			math.Float64frombits(r.Uint64()), math.Copysign(0, -1), 0, math.Inf(1), math.NaN(), 5e-324,
			float64(int64(r.Uint64())>>r.IntN(64)) / powersOfTen[r.IntN(len(powersOfTen))],
		}
		m[r.Int64N(MaxTime)>>r.IntN(62)] = values[r.IntN(len(values))]
	}
	want := m.between(0, MaxTime)
	for _, in := range want {
		s.Put(in)
	}
	if !slices.EqualFunc(read(t, reload(t, s), "- +", false), want, identical) {
		t.Error("the samples have changed")
	}
}

func TestBytesPerSample(t *testing.T) {
	const n = 100_000
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for _, c := range []struct {
		name         string
		divisor      float64
		step, jitter int64
	}{{"integers", 1, 1, 0}, {"tenths", 10, 1, 0}, {"hundredths", 100, 5, 0}, {"tenths with jitter", 10, 1, 3}} {
		s, digits := New(Defaults()), int64(213)
		for i := range int64(n) {
			digits += c.step * (2*r.Int64N(2) - 1)
			s.Put(Sample{1_800_000_000_000 + 1000*i + r.Int64N(c.jitter+1), float64(digits) / c.divisor})
		}
		if t.Logf("%s: %.2f bytes per sample", c.name, float64(s.MemUsage())/n); s.MemUsage() > 2*n {
			t.Errorf("%s take more than 2 bytes per sample", c.name)
		}
	}
}

func TestRetentionFreesMemory(t *testing.T) {
	s := New(Config{Retention: 1000})
	for i := range int64(100_000) {
		s.Apply(Change{Sample: Sample{i, 1}})
	}
	if n, first := s.Count(0, MaxTime); n != 1001 || first != 98_999 || s.chunkCount() > 4 {
		t.Errorf("%d samples from %d on, in %d chunks", n, first, s.chunkCount())
	}
}

// TestLateSampleAfterGap changes the line from an expired bucket, which spans two chunks.
func TestLateSampleAfterGap(t *testing.T) {
	rule := Rule{Buckets: Buckets{Duration: 100}, Aggregator: aggTWA}
	source, destination, m := New(Config{Retention: 20, Links: Links{Rules: []Rule{rule}}}), New(Defaults()), model{}
	put := func(in Sample) {
		previous, _ := source.Last()
		source.Put(in)
		for _, change := range rule.AfterPut(source, destination, in.Time, previous.Time) {
			destination.Apply(change)
		}
		source.Trim()
		m[in.Time] = in.Value
	}
	for i := range int64(chunkSamples + 1) {
		put(Sample{i, 0})
	}
	put(Sample{2000, 0})
	put(Sample{1995, 100})
	want := modelBuckets(m.between(0, MaxTime), aggTWA, rule.Buckets, 0, MaxTime)
	expect(t, destination, "- +", want[:len(want)-1])
}

func TestNewRuleIgnoresExpiredSamples(t *testing.T) {
	s, rule := New(Config{Retention: 10}), Rule{Buckets: Buckets{Duration: 1000}, Aggregator: aggSum}
	for i := range int64(100) {
		s.Apply(Change{Sample: Sample{i, 1}})
	}
	s.Configure(Config{Retention: 10, Links: Links{Rules: []Rule{rule}}})
	s.Put(Sample{1000, 1})
	if got := rule.AfterPut(s, New(Defaults()), 1000, 99); len(got) != 1 || got[0].Value != 11 {
		t.Errorf("got %v, want a sum of 11", got)
	}
}
