package timeseries

import (
	"iter"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// This file builds and runs TS._APPLY, an internal command that repeats a change to a series on
// another server. A compaction rule makes one write change both a source series and its downsampled
// destination.
//
// TS._APPLY changes exactly one series, and may be repeated. It carries the effects of writes that
// involve a rule, and rebuilds large series. Replaying TS.ADD would run the rule again, but a secondary
// region may hold the destination in another shard, or at another point in time.

func applyCommand(key []byte, kind string, args ...[]byte) [][]byte {
	return append([][]byte{[]byte("TS._APPLY"), key, []byte(kind)}, args...)
}

// Command returns the command that makes the change.
func (c Change) Command(key []byte) [][]byte {
	t := strconv.AppendInt(nil, c.Time, 10)
	if c.Deletes {
		return applyCommand(key, "DEL", t, strconv.AppendInt(nil, c.Until, 10))
	}
	return applyCommand(key, "PUT", t, appendValue(nil, c.Value))
}

// HeaderCommand returns the command that gives a series these settings, and creates it if necessary.
func (s *Series) HeaderCommand(key []byte) [][]byte {
	return applyCommand(key, "HEADER", s.appendHeader(nil))
}

func rebuild(key []byte, o keyspace.Object) iter.Seq[[][]byte] {
	const chunksPerCommand = 64
	return func(yield func([][]byte) bool) {
		s := o.(*Series)
		for i, next := 0, s.HeaderCommand(key); yield(next) && i < s.chunkCount(); {
			next = applyCommand(key, "CHUNKS")
			for end := min(i+chunksPerCommand, s.chunkCount()); i < end; i++ {
				next = append(next, s.chunk(i).appendTo(nil))
			}
		}
	}
}

// Replay runs the arguments of TS._APPLY that follow the key. If s is nil, it may return a new series.
// After an error, nothing has changed.
func Replay(s *Series, args [][]byte) (*Series, error) { return ReplayAt(rules.Newest, s, args) }

// ReplayAt is Replay for a log entry of the given feature level.
func ReplayAt(level rules.Level, s *Series, args [][]byte) (*Series, error) {
	p := parser{rest: args}
	var c Change
	switch {
	case len(args) == 2 && p.accept("HEADER"):
		in, err := parseHeader(p.next(), level.Has(rules.RedisModules))
		if err != nil || s == nil {
			return in, err
		}
		in.inheritCarries(s)
		s.Configure(in.Config())
		return s, nil
	case s == nil:
		return nil, ErrNoKey
	case p.accept("CHUNKS"):
		return s, s.replayChunks(p.rest)
	case p.accept("DEL"):
		c = Change{Sample{Time: p.time(errFrom)}, true, p.time(errTo)}
	case p.accept("PUT"):
		c.Sample = Sample{p.time(errTimestamp), p.float(errValue)}
	}
	if p.end() == nil {
		DialectAt(level).Apply(s, c)
	}
	return s, p.err
}

func (s *Series) replayChunks(args [][]byte) error {
	d, chunks := decoder{Series: s}, make([]*chunk, len(args))
	for i, arg := range args {
		if chunks[i] = d.parseChunk(arg); chunks[i] == nil {
			return errMalformed
		}
	}
	for _, c := range chunks {
		s.extend(c) // It skips the chunks of a repeated command.
	}
	return nil
}
