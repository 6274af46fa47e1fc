// Package catalog holds the definitions that all shards of a server share: captures and indexes.
//
// The package has only the data and its encoding. fsm/catalog.go explains how shards agree on it.
package catalog

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/wire"
)

// Catalog is one version of the definitions. Its slices are never changed, so copies share them.
// The zero value is the catalog of a server that has never had a definition.
type Catalog struct {
	Version  uint64 // Only versions within one region are comparable.
	Captures []Capture
	Indexes  []Index
}

// Empty reports whether there are no definitions.
func (c Catalog) Empty() bool { return len(c.Captures)+len(c.Indexes) == 0 }

// ErrMalformed means that bytes are not an encoded catalog.
var ErrMalformed = errors.New("malformed catalog")

// captureTag or indexTag precedes each definition.
const captureTag, indexTag = 'c', 'i'

// Content encodes the definitions without the version. It returns nil if there are none.
func (c Catalog) Content() (b []byte) {
	for i := range c.Captures {
		b = c.Captures[i].Append(append(b, captureTag))
	}
	for _, x := range c.Indexes {
		b = x.append(append(b, indexTag))
	}
	return b
}

// ParseContent decodes the result of Content.
func ParseContent(b []byte) (c Catalog, err error) {
	for r := (wire.Reader{Rest: b}); len(r.Rest) > 0; {
		tag := r.Byte()
		if tag == indexTag {
			if c.Indexes = append(c.Indexes, readIndex(&r)); r.Bad || len(c.Indexes) > MaxIndexes {
				return Catalog{}, ErrMalformed
			}
			continue
		}
		def := ReadCapture(&r)
		duplicate := c.ByID(def.ID) != nil || c.ByName(def.DB, def.Name) != nil
		if r.Bad || tag != captureTag || duplicate || len(c.Captures) == MaxCaptures {
			return Catalog{}, ErrMalformed
		}
		c.Captures = append(c.Captures, def)
	}
	return c, nil
}

// Append encodes the catalog with its version.
func (c Catalog) Append(dst []byte) []byte {
	return wire.AppendBytes(binary.AppendUvarint(dst, c.Version), c.Content())
}

// Read decodes the result of Append. It reports an error through r.
func Read(r *wire.Reader) Catalog {
	version := r.Number()
	c, err := ParseContent(r.Bytes())
	if err != nil {
		r.Fail()
	}
	c.Version = version
	return c
}

// MarshalText encodes the catalog for JSON, whose strings cannot hold arbitrary bytes.
func (c Catalog) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, c.Append(nil)), nil
}

// UnmarshalText decodes the result of MarshalText.
func (c *Catalog) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	r := wire.Reader{Rest: b}
	if *c = Read(&r); err != nil || !r.Done() {
		return ErrMalformed
	}
	return nil
}

// SameContent reports whether both catalogs have the same definitions.
func (c Catalog) SameContent(other Catalog) bool { return bytes.Equal(c.Content(), other.Content()) }

// Contradicts reports whether c is newer than other, or has its version with other definitions.
func (c Catalog) Contradicts(other Catalog) bool {
	return c.Version > other.Version || c.Version == other.Version && !c.SameContent(other)
}

// ByID returns a capture, or nil.
func (c Catalog) ByID(id uint64) *Capture {
	return c.find(func(def Capture) bool { return def.ID == id })
}

// ByName returns the capture whose stream has the given key, or nil.
func (c Catalog) ByName(db int, name string) *Capture {
	return c.find(func(def Capture) bool { return def.DB == db && def.Name == name })
}

func (c Catalog) find(match func(Capture) bool) *Capture {
	if i := slices.IndexFunc(c.Captures, match); i >= 0 {
		return &c.Captures[i]
	}
	return nil
}
