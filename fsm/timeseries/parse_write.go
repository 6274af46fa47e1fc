package timeseries

import (
	"cmp"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// A Write is a parsed TS.ADD, TS.INCRBY or TS.DECRBY.
type Write struct {
	Sample
	Config   Config // For a missing series.
	Override Policy // It may be zero.
	// TimeArg is the index of the argument that holds the time, or -1.
	TimeArg int
}

// ParseAdd parses the arguments of TS.ADD that follow the key.
func ParseAdd(args [][]byte, now int64) (Write, error) {
	p := parser{rest: args}
	w := Write{Sample: Sample{p.timeOrNow(now), p.value()}, Config: Defaults()}
	for p.settings(&w.Config); p.accept("ON_DUPLICATE"); p.settings(&w.Config) {
		w.Override = p.policy()
	}
	return w, cmp.Or(p.end(), w.Config.Check())
}

// ParseIncrement parses the arguments of TS.INCRBY that follow the key.
func ParseIncrement(args [][]byte, now int64) (Write, error) {
	p := parser{rest: args}
	w := Write{Sample{now, p.value()}, Defaults(), KeepLast, -1}
	p.require(!math.IsNaN(w.Value), errValue)
	for p.settings(&w.Config); p.accept("TIMESTAMP"); p.settings(&w.Config) {
		w.TimeArg = len(args) - len(p.rest)
		w.Time = p.timeOrNow(now)
	}
	return w, cmp.Or(p.end(), w.Config.Check())
}

// ParseConfig applies the options of TS.CREATE to c.
func ParseConfig(c Config, args [][]byte) (Config, error) {
	p := parser{rest: args}
	p.settings(&c)
	return c, cmp.Or(p.end(), c.Check())
}

// ParseRule parses the arguments of TS.CREATERULE that follow the source.
func ParseRule(args [][]byte) (Rule, error) {
	p := parser{rest: args}
	r := Rule{Destination: append([]byte{}, p.next()...)}
	p.choice(errAggregation, "AGGREGATION")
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

func (p *parser) policy() Policy { return block + Policy(p.choice(errPolicy, policyNames...)) }

// settings reads options up to the first argument that is not one.
func (p *parser) settings(c *Config) {
	for p.more() {
		switch {
		case p.accept("RETENTION"):
			c.Retention = min(p.natural(errRetention), MaxTime)
		case p.accept("CHUNK_SIZE"):
			c.ChunkSize = p.natural(errChunkSize)
		case p.accept("ENCODING"), indexOf(p.rest[0], "COMPRESSED", "UNCOMPRESSED") >= 0:
			c.Uncompressed = p.choice(errEncoding, "COMPRESSED", "UNCOMPRESSED") == 1
		case p.accept("DUPLICATE_POLICY"):
			c.Policy = p.policy()
		case p.accept("IGNORE"):
			c.IgnoreTime, c.IgnoreValue = p.time(errIgnore), p.float(errIgnore)
		case p.accept("LABELS"):
			c.Labels = p.labels()
		default:
			return
		}
	}
}

// labels reads pairs. Client libraries send IGNORE and ON_DUPLICATE after them, so these two words
// end the list if they are in upper case.
func (p *parser) labels() (all []keyspace.Label) {
	for p.more() && string(p.rest[0]) != "IGNORE" && string(p.rest[0]) != "ON_DUPLICATE" {
		all = append(all, keyspace.Label{Name: string(p.next()), Value: string(p.next())})
		p.require(len(all) <= maxLabels, errLabelLimit)
	}
	return all
}
