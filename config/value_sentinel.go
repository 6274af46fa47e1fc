package config

import (
	"slices"
	"strconv"
)

// insteadOfSentinel explains why a data node rejects most "sentinel" lines.
const insteadOfSentinel = "built-in failover replaces Sentinel: a majority of the nodes elects a new primary. " +
	"Only \"sentinel monitor NAME ADDRESS PORT QUORUM\" is accepted, to name a server of several nodes in plain mode"

// sentinelValue is the sentinel directive of a data node. It accepts only "sentinel monitor", and
// keeps only the master's name.
type sentinelValue struct{}

func (sentinelValue) set(s *Settings, args []string, _ bool) error {
	if len(args) == 1 { // The command line passes all arguments as one word.
		words, err := Split(args[0])
		if err != nil {
			return err
		}
		args = words
	}
	if len(args) != 5 || args[0] != "monitor" || args[1] == "" {
		return notSupported("sentinel", insteadOfSentinel)
	}
	port, err := strconv.Atoi(args[3])
	quorum, bad := strconv.Atoi(args[4])
	if err != nil || bad != nil || port < 0 || port > 65535 || quorum < 1 {
		return errBadDirective
	}
	if !slices.Contains(s.SentinelNames, args[1]) {
		s.SentinelNames = append(slices.Clip(s.SentinelNames), args[1])
	}
	return nil
}

func (sentinelValue) get(*Settings) string { return "" }

// lines returns nil, because CONFIG REWRITE leaves the existing line in the file.
func (sentinelValue) lines(*Settings, string) []string { return nil }
