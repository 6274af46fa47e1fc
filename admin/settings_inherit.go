package admin

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// A standalone server keeps its users and settings locally. Once other nodes join it, any of them
// can become the primary, and clients should notice no difference. So, unlike in Redis, the joining
// nodes inherit the users, and the settings that affect what is stored or published. Other
// settings, such as save, may be meant for one machine and are not shared.

// inheritedSettings maps the settings that joining nodes inherit to their defaults.
var inheritedSettings = map[string]string{"maxmemory": "0", "maxmemory-policy": "noeviction", "notify-keyspace-events": ""}

// shareTimeout is short because the joining node is waiting.
const shareTimeout = 2 * time.Second

// ShareOwn commits this server's users and settings to the cluster that it has just formed. It
// omits the default user, whose password comes from each node's own configuration.
func (a *Admin) ShareOwn(srv *transport.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), shareTimeout)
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
	for name, unset := range inheritedSettings {
		if value, ok := a.Config.Value(name); ok && value != unset {
			values = append(values, name, value)
		}
	}
	if a.Node.Settings.SettingsRevision() > 0 || len(values) == 0 || !a.Node.Settings.AwaitSharing(ctx) {
		return
	}
	if err := a.replicateSettings(ctx, srv.Users(), values, true); err != nil {
		a.Node.Log().Warn("this server's settings were not shared with the other nodes: CONFIG SET shares them", "settings", values, "reason", err)
	}
}
