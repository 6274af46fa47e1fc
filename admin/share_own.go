package admin

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// A server alone has its users and settings for itself. When it takes in others they lead its data one day, and clients are to find
// what they found before: so these come along. Other nodes of Redis's kind keep what their files say. Of all settings only those are handed
// on that change what is stored or sent; the rest, such as save, may well be meant for one machine.

// sharedByFirst are those settings, with what they are where nobody has set them.
var sharedByFirst = map[string]string{"maxmemory": "0", "maxmemory-policy": "noeviction", "notify-keyspace-events": ""}

// shareLimit is short, as the node that wants to join waits.
const shareLimit = 2 * time.Second

// ShareOwn has the cluster that this server has just founded for others agree on its users and settings. The default user stays with
// each node: its password is in the configuration.
func (a *Admin) ShareOwn(srv *transport.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), shareLimit)
	defer cancel()
	users, revision := srv.Users().Copy()
	own := clusterUsers(users, revision+1)
	own.All = slices.DeleteFunc(own.All, func(u slots.User) bool { return string(u.Name) == security.DefaultName })
	if revision == 0 && len(own.All) > 0 {
		if err := a.Node.Settings.SetUsers(ctx, own); err != nil {
			a.Node.Log().Warn("this server's users were not shared with the other nodes: any ACL SETUSER shares all of them", "reason", err)
		}
	}
	var values []string
	for name, unset := range sharedByFirst {
		if value, ok := a.Config.Value(name); ok && value != unset {
			values = append(values, name, value)
		}
	}
	if a.Node.Settings.SettingsRevision() > 0 || len(values) == 0 || !a.Node.Settings.AwaitSharing(ctx) {
		return
	}
	if err := a.agree(ctx, srv.Users(), values, true); err != nil {
		a.Node.Log().Warn("this server's settings were not shared with the other nodes: CONFIG SET shares them", "settings", values, "reason", err)
	}
}
