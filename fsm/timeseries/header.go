package timeseries

import (
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
)

// This file encodes the header of a time series, which precedes its samples when the series is
// serialized. It has the settings, the labels, and the links: the compaction rules (TS.CREATERULE)
// that aggregate this series into others, and the series that is aggregated into this one. A rule's
// carry summarizes samples that it still needs, but that may have expired (carry.go).

// appendHeader encodes everything but the samples.
func (s *Series) appendHeader(b []byte) []byte {
	c := s.config
	b = wire.AppendNumbers(b, uint64(s.intact), uint64(c.Retention), uint64(c.ChunkSize), uint64(c.IgnoreTime),
		math.Float64bits(c.IgnoreValue))
	b = appendLabels(wire.AppendBool(append(b, byte(c.Policy)), c.Uncompressed), c.Labels)
	if b = wire.AppendBool(wire.AppendBytes(b, c.Links.Self), c.Links.Source != nil); c.Links.Source != nil {
		b = wire.AppendBytes(b, c.Links.Source)
	}
	b = wire.AppendNumbers(b, uint64(len(c.Links.Rules)))
	for _, r := range c.Links.Rules {
		b = wire.AppendNumbers(b, uint64(r.Duration), uint64(r.Align))
		b = wire.AppendBytes(append(b, byte(r.Aggregator)), r.Destination)
	}
	return appendCarries(b, c.Links.Rules)
}

// parseHeader returns a series without samples. carries says whether its rules may have any.
func parseHeader(b []byte, carries bool) (*Series, error) {
	r := &wire.Reader{Rest: b}
	intact := readTime(r)
	s := New(Config{
		Retention: readTime(r), ChunkSize: readTime(r), IgnoreTime: readTime(r),
		IgnoreValue: math.Float64frombits(r.Number()), Policy: Policy(r.Byte()), Uncompressed: r.Bool(),
		Labels: readLabels(r), Links: readLinks(r),
	})
	if carries {
		readCarries(r, s.config.Links.Rules)
	}
	if s.intact = intact; !r.Done() {
		return nil, errMalformed
	}
	return s, s.config.Check()
}

func readLinks(r *wire.Reader) Links {
	key := func() []byte { return append([]byte{}, r.Bytes()...) }
	l := Links{Self: key()}
	if r.Bool() {
		l.Source = key()
	}
	for range readUpTo(r, maxRules) {
		l.Rules = append(l.Rules, Rule{Buckets{readTime(r), readTime(r)}, Aggregator(r.Byte()), key(), nil})
	}
	return l
}

func appendLabels(b []byte, labels []keyspace.Label) []byte {
	b = wire.AppendNumbers(b, uint64(len(labels)))
	for _, l := range labels {
		b = wire.AppendBytes(wire.AppendBytes(b, l.Name), l.Value)
	}
	return b
}

func readLabels(r *wire.Reader) (labels []keyspace.Label) {
	for range readUpTo(r, maxLabels) {
		labels = append(labels, keyspace.Label{Name: string(r.Bytes()), Value: string(r.Bytes())})
	}
	return labels
}

func readTime(r *wire.Reader) int64 { return readUpTo(r, MaxTime) }

func readUpTo(r *wire.Reader, limit uint64) int64 {
	if n := r.Number(); n <= limit {
		return int64(n)
	}
	r.Fail()
	return 0
}
