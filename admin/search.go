package admin

import (
	"github.com/quorate/quorate/admin/internal/searchapi"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// searchCommands returns the FT.* commands.
func searchCommands(a *Admin) []*transport.Command {
	oldRegion := func() bool { return a.Regions != nil && a.Regions.AnyLacks(rules.Search) }
	all := searchapi.Commands(func() searchapi.Server {
		return searchapi.Server{Queries: a.Node.Queries, Config: a.Config, SetConfig: a.setConfig, OldRegion: oldRegion}
	})
	for _, c := range all {
		if c.Isolate != nil {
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
