package tscmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/timeseries"
)

// This file creates and configures time series. The meaning of options depends on the feature
// level, whose behavior is called a dialect. A command is ambiguous if another region's dialect
// would read it differently. The resulting settings are then propagated instead of the command, as
// TS._APPLY HEADER.

// modify returns the series at key, or nil if it is missing. If ok is false, it has written an error.
func modify(c *call.WriteCall, key []byte) (_ *timeseries.Series, ok bool) {
	return call.ModifyObject[*timeseries.Series](c, key, timeseries.Type)
}

// modifyExisting returns the series at key, or writes an error and returns nil.
func modifyExisting(c *call.WriteCall, key []byte) *timeseries.Series {
	s, ok := modify(c, key)
	if ok && s == nil {
		c.Error(timeseries.ErrNoKey.Error())
	}
	return s
}

// parseConfig applies the command's options to base.
func parseConfig(c *call.WriteCall, base timeseries.Config) (config timeseries.Config, ambiguous bool, err error) {
	config, err = interpret(c, &ambiguous, func(d timeseries.Dialect) (timeseries.Config, error) {
		return d.ParseConfig(base, c.Args[2:])
	})
	return config, ambiguous, err
}

// create implements TS.CREATE.
func create(c *call.WriteCall) {
	key := c.Args[1]
	config, ambiguous, err := parseConfig(c, timeseries.Defaults())
	switch {
	case failed(&c.Request, err), !c.Accepts(timeseries.Type, key):
	case c.Visit(c.DB, c.SlotOf(key), key) != nil:
		c.Error(errExists.Error())
	default:
		s := timeseries.New(config)
		if c.Put(key, keyspace.NewObjectValue(s)); ambiguous {
			c.Propagate(s.HeaderCommand(key)...)
		}
		c.Changed('d', "ts.create", key)
		c.OK()
	}
}

// alter implements TS.ALTER.
func alter(c *call.WriteCall) {
	s := modifyExisting(c, c.Args[1])
	if s == nil {
		return
	}
	switch config, ambiguous, err := parseConfig(c, s.Config()); {
	case failed(&c.Request, err):
	case config.Uncompressed != s.Config().Uncompressed:
		c.Error(errEncoding.Error())
	default:
		if s.Configure(config); ambiguous {
			c.Propagate(s.HeaderCommand(c.Args[1])...)
			c.Propagate(c.Args[:2]...) // This trims the series.
		}
		dialect(c).Trim(s)
		c.Changed('d', "ts.alter", c.Args[1])
		c.OK()
	}
}

// apply implements TS._APPLY, with which replication and "quorate restore" change the samples or
// settings of one series without running its compaction rules.
func apply(c *call.WriteCall) {
	key := c.Args[1]
	old, ok := modify(c, key)
	if !ok {
		return
	}
	s, err := timeseries.ReplayAt(c.Rules(), old, c.Args[2:])
	if failed(&c.Request, err) {
		return
	}
	if old == nil {
		c.Put(key, keyspace.NewObjectValue(s))
	}
	c.Changed('d', "ts.apply", key)
	c.OK()
}
