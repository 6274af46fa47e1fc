package admin

import (
	"github.com/quorate/quorate/admin/internal/searchapi"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// searchCommands returns the FT.* commands.
func searchCommands(a *Admin) []*transport.Command {
	oldRegion := func() bool { return a.Regions != nil && a.Regions.AnyLacks(rules.Search) }
	return searchapi.Commands(func() searchapi.Server {
		return searchapi.Server{Queries: a.Node.Queries, Config: a.Config, SetConfig: a.setConfig, OldRegion: oldRegion}
	})
}
