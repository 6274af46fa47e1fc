package server

import (
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
)

// reportDurability logs which failures acknowledged writes survive, now and whenever appendfsync
// changes. This matters because Redis's stock redis.conf weakens durability with appendfsync
// everysec. voters returns the number of voting nodes. The node itself logs changes of that number
// (node/internal/placement/voter_changes.go).
func reportDurability(cfg *config.Config, voters func() int, log hclog.Logger) {
	s := cfg.Current()
	change := "CONFIG SET appendfsync always"
	if line := cfg.LineOf("appendfsync"); line > 0 {
		change = fmt.Sprintf("write 'appendfsync always' in line %d of %s", line, cfg.File())
	}
	logDurability(s, voters(), change, log)
	cfg.OnChange("appendfsync", func(s *config.Settings) { logDurability(s, voters(), "CONFIG SET appendfsync always", log) })
}

func logDurability(s *config.Settings, voters int, change string, log hclog.Logger) {
	where, failure := "on the disk", "a power failure"
	if voters > 1 {
		where, failure = "on the disks of a majority", "a power failure of a majority"
	}
	policy := s.AppendFsync
	if s.LogStore == "boltdb" {
		policy = "always" // BoltDB syncs every write.
	}
	switch policy {
	case "everysec":
		log.Warn(fmt.Sprintf("With appendfsync everysec, %s loses about the last second of acknowledged writes. To prevent that: %s", failure, change))
	case "no":
		log.Warn(fmt.Sprintf("With appendfsync no, %s loses the acknowledged writes that the operating system "+
			"has not flushed yet, about half a minute's worth. To prevent that: %s", failure, change))
	default:
		log.Info(fmt.Sprintf("Acknowledged writes are %s: neither a crash nor %s loses them", where, failure))
	}
}

// votersOf returns a function that counts the voting nodes.
func votersOf(n *node.Node) func() int {
	return func() int {
		if votes := n.Placement.Voters(); votes > 0 || !n.Router.Clustered() {
			return votes
		}
		return 3 // Unknown. logDurability only needs to know that there are several.
	}
}
