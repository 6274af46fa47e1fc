package timeseries

import (
	"fmt"
	"io"
	"math"
)

// This file lets the backup tool compare a time series with its counterpart from Redis
// (tool/backup/content_redis.go). Their internal state can differ although they have the same
// content, so the tool compares digests of a canonical text.

// Outline writes what is the same in Quorate and in Redis after the same commands: the settings, the
// unexpired samples, and optionally the definitions of the rules.
func (s *Series) Outline(w io.Writer, key []byte, rules bool) bool {
	c := s.config
	fmt.Fprintf(w, "%v %v %v %v %q\n", c.Retention, c.Policy, c.IgnoreTime, c.IgnoreValue, c.Labels)
	if links := s.LinksAt(key); rules {
		fmt.Fprintf(w, "%q\n", links.Source)
		for _, r := range links.Rules {
			fmt.Fprintf(w, "%v %v %q\n", r.Buckets, r.Aggregator, r.Destination)
		}
	}
	s.scan(s.cutoff(), math.MaxInt64, func(sample Sample) bool {
		fmt.Fprintln(w, sample.Time, sample.Value)
		return true
	})
	return true
}
