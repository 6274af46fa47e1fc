package timeseries

import (
	"bytes"
	"math"
)

// A Write is a parsed TS.ADD, TS.INCRBY or TS.DECRBY.
type Write struct {
	Sample
	Config   Config // For a missing series. The caller must check it before it creates one.
	Override Policy // It may be zero.
	// TimeArg is the index of the argument that holds the time, or -1.
	TimeArg int
}

// ParseAdd parses the arguments of TS.ADD that follow the key.
func (d Dialect) ParseAdd(args [][]byte, now int64) (Write, error) {
	p := writeParser{parser: parser{Dialect: d, rest: args}, own: "ON_DUPLICATE"}
	p.w = Write{Sample: Sample{p.timeOrNow(now), p.value()}, Config: Defaults()}
	return p.finish()
}

// ParseIncrement parses the arguments of TS.INCRBY that follow the key.
func (d Dialect) ParseIncrement(args [][]byte, now int64) (Write, error) {
	p := writeParser{parser: parser{Dialect: d, rest: args}, own: "TIMESTAMP", now: now, args: len(args)}
	p.w = Write{Sample{now, p.value()}, Defaults(), KeepLast, -1}
	p.require(!math.IsNaN(p.w.Value), errValue)
	return p.finish()
}

// ParseConfig applies the options of TS.CREATE to c.
func (d Dialect) ParseConfig(c Config, args [][]byte) (Config, error) {
	p := writeParser{parser: parser{Dialect: d, rest: args}, w: Write{Config: c}}
	w, err := checked(p.finish())
	return w.Config, err
}

// ParseRule parses the arguments of TS.CREATERULE that follow the source.
func (d Dialect) ParseRule(args [][]byte) (Rule, error) {
	p := parser{rest: args}
	r := Rule{Destination: append([]byte{}, p.next()...)}
	p.choice(errAggregation, "AGGREGATION")
	p.require(d.earlier || !p.more() || !bytes.Contains(p.rest[0], []byte(",")), errOneAggregator)
	r.Aggregator, r.Duration = Aggregator(p.choice(errAggregator, aggregatorNames...)), p.duration()
	if p.more() {
		r.Align = p.time(errAlign)
	}
	return r, p.end()
}

// ParseDelete parses the arguments of TS.DEL that follow the key.
func ParseDelete(args [][]byte) (Change, error) {
	p, c := parser{rest: args}, Change{Deletes: true}
	c.Time, _ = p.bound(errFrom)
	c.Until, _ = p.bound(errTo)
	return c, p.end()
}
