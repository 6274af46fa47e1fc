package keycmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// findObject returns the entry that an OBJECT subcommand names. If the key is missing, it replies
// with null and returns nil.
func findObject(c *call.ReadCall) *keyspace.Entry {
	e := c.Peek(c.Args[2])
	if c.CountLookup(e); e == nil { // Redis raises no keymiss event here.
		c.Null()
	}
	return e
}

// objectEncoding implements OBJECT ENCODING key. Reply: Redis's name for the encoding, or null if
// the key is missing.
func objectEncoding(c *call.ReadCall) {
	if e := findObject(c); e != nil {
		c.BulkString(e.Encoding())
	}
}

// objectRefcount implements OBJECT REFCOUNT key. Quorate does not count references, so the reply
// imitates that of Redis.
func objectRefcount(c *call.ReadCall) {
	e := findObject(c)
	if e == nil {
		return
	}
	c.Int(e.Refcount())
}

// objectIdletime implements OBJECT IDLETIME key. Reply: the seconds since the last access that this
// node knows of, or null if the key is missing. A replica does not see reads on other replicas.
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
