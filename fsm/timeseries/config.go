package timeseries

import (
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
)

// Config is everything about a series except its samples.
type Config struct {
	Retention int64 // In milliseconds. Zero keeps all samples.
	// ChunkSize is the CHUNK_SIZE option, which is only stored and reported. Chunks have a small,
	// fixed limit instead (chunkSamples), because a late sample rewrites its whole chunk.
	ChunkSize    int64
	Uncompressed bool
	Policy       Policy
	IgnoreTime   int64 // IGNORE drops a sample that is this close to the last one in both time and value.
	IgnoreValue  float64
	Labels       []keyspace.Label
	Links        Links // The compaction rules from and to this series.
}

// Defaults returns the settings of a series that is created without options.
func Defaults() Config { return Config{ChunkSize: 4096, Policy: block} }

const (
	minChunkSize  = 48
	maxLabels     = 256
	maxLabelBytes = 256 << 10 // Of all labels of a series.
	maxRules      = 32
	maxLinkBytes  = 16 << 10 // Of each key in a rule.
)

func (c *Config) size() int {
	const configCost, labelCost, ruleCost = 192, 96, 48 // A label's cost includes the index.
	n := configCost + len(c.Links.Self) + len(c.Links.Source)
	for _, l := range c.Labels {
		n += labelCost + len(l.Name) + len(l.Value)
	}
	for _, r := range c.Links.Rules {
		n += ruleCost + len(r.Destination)
	}
	return n
}

func validChunkSize(n int64) bool { return minChunkSize <= n && n <= 1<<20 && n%8 == 0 }

// Check returns an error unless the settings are valid.
func (c *Config) Check() error {
	switch {
	case !validChunkSize(c.ChunkSize):
		return errChunkSize
	case c.Policy < block || c.Policy > keepSum:
		return errPolicy
	case c.IgnoreValue < 0 || math.IsNaN(c.IgnoreValue):
		return errIgnore
	}
	size := 0
	for i, l := range c.Labels {
		if size += len(l.Name) + len(l.Value); i == maxLabels || size > maxLabelBytes {
			return errLabelLimit
		}
		if l.Name == "" || l.Value == "" || strings.ContainsAny(l.Value, "(),") || valueOf(c.Labels[:i], l.Name) != "" {
			return errLabels
		}
	}
	return c.Links.Check()
}

// valueOf returns the value of a label, or "" if it is missing.
func valueOf(labels []keyspace.Label, name string) string {
	if i := slices.IndexFunc(labels, func(l keyspace.Label) bool { return l.Name == name }); i >= 0 {
		return labels[i].Value
	}
	return ""
}

// A Policy decides between two samples with the same time. Its values are stored.
type Policy uint8

const (
	block Policy = iota + 1
	keepFirst
	// KeepLast overwrites the existing sample.
	KeepLast
	keepMin
	keepMax
	keepSum
)

var policyNames = []string{"block", "first", "last", "min", "max", "sum"}

// String returns the name in lower case.
func (p Policy) String() string { return policyNames[p-block] }

// merge returns the value of a sample whose timestamp is written twice. As in Redis, a number wins
// over NaN, but min, max and sum refuse such a pair. Log entries of older releases must keep their
// effect, so in their dialect (d.earlier), first and last treat NaN like any other value.
func (d Dialect) merge(p Policy, old, in float64) (float64, error) {
	switch {
	case p == block, p > KeepLast && math.IsNaN(old) != math.IsNaN(in):
		return 0, errDuplicate
	case !d.earlier && math.IsNaN(old):
		return in, nil
	case p == keepFirst, !d.earlier && math.IsNaN(in):
		return old, nil
	case p == keepMin:
		return min(old, in), nil
	case p == keepMax:
		return max(old, in), nil
	case p == keepSum:
		return old + in, nil
	}
	return in, nil
}
