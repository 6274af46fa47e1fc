package config

import (
	"slices"
	"strconv"
)

// insteadOfSentinel is why lines about Sentinel are refused.
const insteadOfSentinel = "built-in failover replaces Sentinel: a majority of the nodes elects a new primary. " +
	"Only \"sentinel monitor NAME ADDRESS PORT QUORUM\" is accepted, to name a server of several nodes in plain mode"

// sentinelValue is the sentinel directive: of the lines that Sentinel's own file has, the one that names the service.
type sentinelValue struct{}

func (sentinelValue) set(s *Settings, args []string, _ bool) error {
	if len(args) == 1 { // as one word of the command line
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

// lines has none: the line stays in the file.
func (sentinelValue) lines(*Settings, string) []string { return nil }
