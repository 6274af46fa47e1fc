package admin

import (
	"github.com/quorate/quorate/admin/internal/searchapi"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// This file connects the search commands of package searchapi to this node. With multi-region
// replication, a secondary region forwards writes to the primary region, but answers queries from
// its own indexes. A query must therefore wait until those writes have been replicated back, or a
// client could miss its own write.

// searchCommands returns the FT.* commands.
func searchCommands(a *Admin) []*transport.Command {
	oldRegion := func() bool { return a.Regions != nil && a.Regions.AnyLacks(rules.Search) }
	all := searchapi.Commands(func() searchapi.Server {
		return searchapi.Server{Queries: a.Node.Queries, Config: a.Config, SetConfig: a.setConfig, OldRegion: oldRegion}
	})
	for _, c := range all {
		if c.Isolate != nil { // Only queries have this function.
			c.Run = afterRegionWrites(a, c.Run)
		}
	}
	return all
}

// afterRegionWrites makes a query wait for the writes that this region has forwarded and acknowledged.
func afterRegionWrites(a *Admin, query func(*transport.Session, [][]byte)) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		if a.Regions != nil {
			if refusal := a.Regions.AwaitAllKeys(s.ID(), s.ReadOnly()); refusal != "" {
				s.Error(refusal)
				return
			}
		}
		query(s, args)
	}
}
