package catalog

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file holds the options of CHANGES CREATE. That command defines a change capture: a stream
// that gets an entry for each change to a matching key. Any shard may have such keys, so the
// definition is in the catalog, a versioned list of which every shard has a copy.

// These are the limits and defaults of captures. Sizes are in bytes.
const (
	MaxCaptures = 64 // The state machine keeps a set of captures in a uint64.
	MaxPrefixes = 16
	MaxName     = 1024 // For names and prefixes.
	MaxValues   = 1 << 20
	MinKeep     = 4 << 10
	DefaultKeep = 64 << 20
)

// Capture is the definition of a change capture.
type Capture struct {
	ID     uint64 // The catalog version that added it.
	Active bool   // All shards record for it, so its stream has started.

	DB       int
	Name     string   // The key of the stream.
	Prefixes []string // Sorted. If there are none, all keys match.
	Values   int64    // The size of the largest value that an entry includes.
	Keep     int64    // The size above which the stream is trimmed.
}

// Check returns an error if the definition exceeds a limit.
func (c *Capture) Check() error {
	long := func(s string) bool { return len(s) > MaxName }
	switch {
	case c.DB < 0 || c.DB >= keyspace.MostDatabases:
		return fmt.Errorf("invalid database %d", c.DB)
	case len(c.Prefixes) > MaxPrefixes:
		return fmt.Errorf("too many prefixes (%d): use at most %d", len(c.Prefixes), MaxPrefixes)
	case long(c.Name) || slices.ContainsFunc(c.Prefixes, long):
		return fmt.Errorf("the name or a prefix is too long: use at most %d bytes", MaxName)
	case c.Values < 0 || c.Values > MaxValues:
		return fmt.Errorf("invalid VALUES %d: use 0 to %d bytes", c.Values, MaxValues)
	case c.Keep < MinKeep:
		return fmt.Errorf("invalid KEEP %d: use at least %d bytes", c.Keep, MinKeep)
	}
	return nil
}

// SameOptions reports whether both captures have the same prefixes and sizes.
func (c *Capture) SameOptions(other *Capture) bool {
	return slices.Equal(c.Prefixes, other.Prefixes) && c.Values == other.Values && c.Keep == other.Keep
}

// Slot returns the hash slot of the stream.
func (c *Capture) Slot() uint16 { return hashslot.Of([]byte(c.Name)) }

// Matches reports whether a key is in the capture's database and has one of its prefixes.
func (c *Capture) Matches(db int, key []byte) bool {
	if db != c.DB {
		return false
	}
	for _, p := range c.Prefixes {
		if len(key) >= len(p) && string(key[:len(p)]) == p {
			return true
		}
	}
	return len(c.Prefixes) == 0
}

// Append encodes the definition.
func (c *Capture) Append(dst []byte) []byte {
	dst = wire.AppendBool(binary.AppendUvarint(dst, c.ID), c.Active)
	dst = wire.AppendBytes(binary.AppendUvarint(dst, uint64(c.DB)), c.Name)
	dst = wire.AppendNumbers(dst, uint64(c.Values), uint64(c.Keep), uint64(len(c.Prefixes)))
	for _, p := range c.Prefixes {
		dst = wire.AppendBytes(dst, p)
	}
	return dst
}

// ReadCapture decodes and checks the result of Append. It reports an error through r.
func ReadCapture(r *wire.Reader) Capture {
	c := Capture{ID: r.Number(), Active: r.Bool(), DB: int(r.Number()), Name: string(r.Bytes())}
	c.Values, c.Keep = int64(r.Number()), int64(r.Number())
	for range min(r.Count(), MaxPrefixes+1) {
		c.Prefixes = append(c.Prefixes, string(r.Bytes()))
	}
	if c.Check() != nil {
		r.Fail()
	}
	return c
}
