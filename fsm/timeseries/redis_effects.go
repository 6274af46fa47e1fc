package timeseries

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file translates effects, the commands that describe completed writes to a series, into
// commands that a Redis replica can apply. If Effects returns nil, there is no translation, and the
// receiver needs the whole series.
//
// A compaction rule aggregates the samples of a series into time buckets, which it stores in
// another series, the destination. The effects of a write that involves a rule use the internal
// command TS._APPLY (replay.go), with PUT for one sample and DEL for a range.
//
// Redis does not know that command, and parses numbers and options differently. A replica discards
// a command that fails, so each sample is sent in one fixed form with its resulting value. The
// receiver then runs the rules itself, and the effects on the destinations overwrite its results.

func (redisCodec) Effects(args [][]byte, e *keyspace.Entry) [][][]byte {
	s, key, name := Of(e), args[1], strings.ToUpper(string(args[0]))
	p := parser{rest: args[2:]}
	if name == "TS._APPLY" {
		name = strings.ToUpper(string(p.next()))
	}
	switch name {
	case "TS.CREATE", "TS.ALTER":
		if !confusesRedis(args) {
			return [][][]byte{args}
		}
	case "PUT":
		return s.putCommands(key, p.time(errTimestamp))
	case "TS.ADD", "TS.INCRBY", "TS.DECRBY":
		switch {
		case len(s.sealed) == 0 && s.tail.count == 1 && (len(args) > 4 || confusesRedis(args)):
			// The command may have created the series with its options.
		case name == "TS.ADD":
			return s.putCommands(key, p.time(errTimestamp))
		default:
			return s.putCommands(key, s.tail.last.Time)
		}
	case "TS.DEL", "DEL":
		if c, err := ParseDelete(p.rest); err == nil && s.redisDeletes(key, c) {
			return [][][]byte{commandFor(key, "TS.DEL", formatTime(c.Time), formatTime(c.Until))}
		}
	}
	return nil
}

func formatTime(n int64) string { return strconv.FormatInt(n, 10) }

func commandFor(key []byte, name string, words ...string) [][]byte {
	args := append(make([][]byte, 0, 2+len(words)), []byte(name), key)
	for _, word := range words {
		args = append(args, []byte(word))
	}
	return args
}

// confusesRedis reports whether Redis would take the key or a label for an option, or the reverse.
func confusesRedis(args [][]byte) bool {
	isOption := func(arg []byte) bool {
		return indexOf(arg, "RETENTION", "CHUNK_SIZE", "ENCODING", "COMPRESSED", "UNCOMPRESSED",
			"DUPLICATE_POLICY", "ON_DUPLICATE", "IGNORE", "LABELS") >= 0
	}
	labels := slices.IndexFunc(args, func(arg []byte) bool { return indexOf(arg, "LABELS") >= 0 })
	return isOption(args[1]) || labels >= 0 && slices.ContainsFunc(args[labels+1:], isOption)
}

// putCommands returns the commands that copy the sample at t. The result is empty if there is
// nothing to send, and nil if the receiver needs the whole series.
func (s *Series) putCommands(key []byte, t int64) [][][]byte {
	sample, found := s.at(t)
	if !found && t < s.cutoff() {
		return [][][]byte{} // The destination has dropped an expired bucket.
	}
	if !found || math.IsInf(sample.Value, 0) || t < s.cutoff() || indexOf(key, "ON_DUPLICATE") >= 0 {
		return nil
	}
	if s.opensLastBucket(key, t) {
		return nil
	}
	add := commandFor(key, "TS.ADD", formatTime(t), string(appendValue(nil, sample.Value)), "ON_DUPLICATE", "LAST")
	c := s.config
	if c.IgnoreTime == 0 && c.IgnoreValue == 0 {
		return [][][]byte{add}
	}
	if confusesRedis(add) {
		return nil
	}
	// The IGNORE setting drops a sample that is close to the last one. This sample is already
	// stored, so the setting is turned off while the receiver adds it.
	return [][][]byte{
		commandFor(key, "TS.ALTER", "IGNORE", "0", "0"), add,
		commandFor(key, "TS.ALTER", "IGNORE", formatTime(c.IgnoreTime), string(appendValue(nil, c.IgnoreValue))),
	}
}

// opensLastBucket reports whether a late sample at t may add a bucket at the end of a destination.
// Redis 8.8 overlooks such a bucket, and would store it twice when the effect on the destination
// follows.
func (s *Series) opensLastBucket(key []byte, t int64) bool {
	return slices.ContainsFunc(s.LinksAt(key).Rules, func(r Rule) bool {
		open := r.start(s.tail.last.Time)
		return t < open && (&reader{series: s}).summarize(r.start(t), open-1).count <= 1
	})
}

// redisDeletes reports whether Redis accepts a deletion that has already been applied to s. It
// refuses one that reaches into an expired bucket.
func (s *Series) redisDeletes(key []byte, c Change) bool {
	return s.config.Retention == 0 || !slices.ContainsFunc(s.LinksAt(key).Rules, func(r Rule) bool {
		return c.Until >= s.tail.last.Time || r.start(c.Time) <= s.cutoff()
	})
}
