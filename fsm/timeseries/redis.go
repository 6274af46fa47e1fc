package timeseries

import (
	"cmp"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// Quorate stores series in its own encoding, so values that it exchanges with Redis, as in RDB
// files, need a conversion.
//
// The files redis*.go convert series from and to the layouts that Redis 8.0 and 8.8 were observed
// to use. Both directions keep the boundaries of chunks, on which the rounding of sums depends,
// except that a chunk from Redis with more than chunkSamples is split.

const (
	redisVersion    = 8 // Every Redis 8 reads it.
	redisNaNVersion = 9 // It adds NaN values, and the aggregators that count them.

	redisRaw, redisCompressed = 1, 2
)

// redisPolicies lists the policies by their numbers in Redis, which start at 1.
var redisPolicies = []Policy{block, KeepLast, keepFirst, keepMin, keepMax, keepSum}

var errRedisTime = rdb.Unconvertible("a timestamp or duration exceeds %d", int64(MaxTime))

// redisCodec implements keyspace.RedisCodec.
type redisCodec struct{}

func flag(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

func (redisCodec) Version(o keyspace.Object) (int, bool) {
	s := o.(*Series)
	hasNaN := func(c *chunk) bool { return c.encoded.nans > 0 || math.IsNaN(c.last.Value) }
	countsNaN := func(r Rule) bool { return r.Aggregator == aggCountNaN || r.Aggregator == aggCountAll }
	if hasNaN(&s.tail) || slices.ContainsFunc(s.sealed, hasNaN) || slices.ContainsFunc(s.config.Links.Rules, countsNaN) {
		return redisNaNVersion, true
	}
	return redisVersion, true
}

func (codec redisCodec) Write(o keyspace.Object, key []byte, w keyspace.ItemWriter) {
	s := o.(*Series)
	// The key may be unknown. Redis's layout includes it, and the links to other series (compaction
	// rules) are valid only under the key for which they were made, which is Links.Self.
	if key == nil {
		key = s.config.Links.Self
	}
	s.writeRedisSettings(w, key)
	version, _ := codec.Version(s)
	w.Unsigned(uint64(len(s.LinksAt(key).Rules)))
	for _, r := range s.LinksAt(key).Rules {
		s.writeRedisRule(w, r, version)
	}
	w.Unsigned(uint64(len(s.sealed) + 1))
	var samples []Sample
	for i := range len(s.sealed) + 1 {
		if c := s.chunk(i); c.count > 0 {
			samples = c.samples(samples)
		}
		writeRedisChunk(w, samples, s.tail.raw)
	}
}

func (s *Series) writeRedisSettings(w keyspace.ItemWriter, key []byte) {
	c, source := s.config, s.LinksAt(key).Source
	encoding, total := uint64(redisCompressed), uint64(s.tail.count)
	if c.Uncompressed {
		encoding = redisRaw
	}
	for _, sealed := range s.sealed {
		total += uint64(sealed.count)
	}
	w.Bytes(key)
	w.Unsigned(uint64(c.Retention), uint64(c.ChunkSize), encoding, uint64(s.tail.last.Time))
	w.Double(s.tail.last.Value)
	w.Unsigned(total, uint64(1+slices.Index(redisPolicies, c.Policy)), flag(source != nil))
	if source != nil {
		w.Bytes(source)
	}
	w.Unsigned(uint64(c.IgnoreTime))
	w.Double(c.IgnoreValue)
	w.Unsigned(uint64(len(c.Labels)))
	for _, l := range c.Labels {
		w.Bytes([]byte(l.Name))
		w.Bytes([]byte(l.Value))
	}
}

// Supplement returns the state that Redis's layout cannot hold exactly: the links with the state of
// their rules, and Series.intact. It follows the value in a field that Redis ignores, so that one
// file serves both servers. Its format is Quorate's own header, without the labels.
func (redisCodec) Supplement(o keyspace.Object) []byte {
	s := o.(*Series)
	c := s.Config()
	c.Labels = nil
	return (&Series{config: &c, intact: s.intact}).appendHeader(nil)
}

// Amend replaces what Read could only derive from Redis's layout with the exact state in a
// supplement.
func (redisCodec) Amend(o keyspace.Object, supplement []byte) (keyspace.Object, error) {
	exact, err := parseHeader(supplement, true)
	if err != nil {
		return nil, err
	}
	s := o.(*Series)
	s.bytes -= s.config.size()
	s.config.Links, s.intact = exact.config.Links, exact.intact
	s.bytes += s.config.size()
	return s, nil
}

func (redisCodec) Read(version int, items keyspace.ItemReader) (keyspace.Object, error) {
	if version != redisVersion && version != redisNaNVersion {
		return nil, rdb.Unconvertible("its encoding has version %d; load and save it with Redis 8.0 to 8.8", version)
	}
	r := redisReader{ItemReader: items, version: version}
	s := New(r.readConfig())
	if r.err == nil {
		r.readChunks(s)
	}
	if r.err != nil {
		return nil, r.err
	}
	if err := s.config.Check(); err != nil {
		return nil, rdb.Unconvertible("Quorate does not accept its settings: %v", err)
	}
	// A compaction rule's carry is Redis's running aggregate of the newest time bucket. It is valid
	// only if it ends at the newest sample. Without it, the bucket is computed from the samples.
	s.dropCarries(func(r Rule) bool { return s.tail.count == 0 || r.carry.until != s.tail.last.Time })
	// intact is the time from which retention has removed no sample.
	s.intact = min(s.chunk(0).start, s.cutoff()) // Redis may have freed any earlier sample.
	return s, nil
}

// redisReader keeps the first problem with the content of the items.
type redisReader struct {
	keyspace.ItemReader
	version int
	err     error
}

func (r *redisReader) fail(err error) { r.err = cmp.Or(r.err, err) }

func (r *redisReader) more() bool { return r.err == nil && r.OK() }

func (r *redisReader) key() []byte { return append([]byte{}, r.Bytes()...) }

// duration reads a duration for which MaxTime is as good as any longer one.
func (r *redisReader) duration() int64 { return int64(min(r.Unsigned(), MaxTime)) }

func (r *redisReader) time() int64 {
	n := r.Unsigned()
	if n > MaxTime {
		r.fail(errRedisTime)
	}
	return int64(min(n, MaxTime))
}

func (r *redisReader) readConfig() Config {
	key := r.key()
	c := Config{Retention: r.duration(), ChunkSize: r.time(), Uncompressed: r.Unsigned()&redisRaw != 0}
	newest, _, _ := r.time(), r.Double(), r.Unsigned()
	// A series that was created before Redis 8 may have no policy.
	if policy := max(r.Unsigned(), 1); policy <= uint64(len(redisPolicies)) {
		c.Policy = redisPolicies[policy-1]
	}
	if r.Unsigned() != 0 {
		c.Links = Links{Self: key, Source: r.key()}
	}
	c.IgnoreTime, c.IgnoreValue = r.duration(), r.Double()
	for n := r.Unsigned(); n > 0 && r.more(); n-- {
		name := string(r.Bytes())
		c.Labels = append(c.Labels, keyspace.Label{Name: name, Value: string(r.Bytes())})
		if len(c.Labels) > maxLabels {
			r.fail(rdb.Unconvertible("it has more than %d labels", maxLabels))
		}
	}
	if r.err != nil {
		return c
	}
	for n := r.Unsigned(); n > 0 && r.more(); n-- {
		c.Links.Self, c.Links.Rules = key, append(c.Links.Rules, r.readRule(newest))
		if len(c.Links.Rules) > maxRules {
			r.fail(rdb.Unconvertible("it has more than %d rules", maxRules))
		}
	}
	return c
}

// maxMisplaced limits the samples that are out of order, because each rewrites a chunk. Redis stores
// such a sample if a client writes to a destination after a late bucket.
const maxMisplaced = 1000

func (r *redisReader) readChunks(s *Series) {
	read, misplaced := readGorillaChunk, 0
	if s.tail.raw {
		read = readRawChunk
	}
	for n := r.Unsigned(); n > 0 && r.more(); n-- {
		first := true
		r.err = read(r, func(in Sample) error {
			if in.Time < 0 || in.Time > MaxTime {
				return errRedisTime
			}
			if last, exists := s.Last(); exists && in.Time <= last.Time {
				if misplaced++; misplaced > maxMisplaced {
					return rdb.Unconvertible("more than %d samples are out of order", maxMisplaced)
				}
				s.Put(in)
				return nil
			}
			if first || s.tail.count == chunkSamples {
				s.seal()
			}
			s.tail.append(in)
			first = false
			return nil
		})
	}
}
