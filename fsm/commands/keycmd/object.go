package keycmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// findObject returns the entry that a subcommand of OBJECT asks about, or nil after
// it has replied null.
func findObject(c *call.ReadCall) *keyspace.Entry {
	e := c.Peek(c.Args[2])
	if c.CountLookup(e); e == nil { // Redis raises no keymiss event here.
		c.Null()
	}
	return e
}

// objectEncoding implements OBJECT ENCODING key. Reply: the name that Redis has
// for the representation, or null if the key is missing.
func objectEncoding(c *call.ReadCall) {
	if e := findObject(c); e != nil {
		c.BulkString(e.Encoding())
	}
}

// objectRefcount implements OBJECT REFCOUNT key. Nothing is shared here; the
// reply is what a client of Redis sees.
func objectRefcount(c *call.ReadCall) {
	e := findObject(c)
	if e == nil {
		return
	}
	c.Int(e.Refcount())
}

// objectIdletime implements OBJECT IDLETIME key. Reply: the seconds since the
// last access to the key, as far as this node knows (a replica knows of no
// reads but its own), or null if the key is missing.
func objectIdletime(c *call.ReadCall) {
	e := findObject(c)
	switch {
	case e == nil:
	case c.AccessPolicy().LFU:
		c.Error(errNoIdleTime)
	default:
		c.Int(c.AccessPolicy().Idle(e.Access()))
	}
}

// objectFreq implements OBJECT FREQ key. Reply: how often the key is accessed,
// on a logarithmic scale from 0 to 255, or null if the key is missing.
func objectFreq(c *call.ReadCall) {
	e := findObject(c)
	switch {
	case e == nil:
	case !c.AccessPolicy().LFU:
		c.Error(errNoFrequencies)
	default:
		c.Int(int64(c.AccessPolicy().Frequency(e.Access())))
	}
}

// objectHelp implements OBJECT HELP.
func objectHelp(c *call.ReadCall) {
	c.Help("OBJECT",
		"ENCODING <key>", "How the value is represented in memory.",
		"FREQ <key>", "How often the key is accessed, on a logarithmic scale. Needs an LFU policy.",
		"IDLETIME <key>", "Seconds since the key was last accessed. Not with an LFU policy.",
		"REFCOUNT <key>", "How many references to the value there are.",
	)
}
