package regions

import (
	"slices"

	"github.com/quorate/quorate/fsm"
)

// Each region has its own users, and the primary region trusts the writes that the others send. A
// region without a password would therefore let anybody write a primary region that has one. So it
// refuses the writes of unauthenticated clients in that case, unless quorate-region-open allows
// them.
//
// Refusing to join would not be enough: passwords change, and the primary role moves. The check is
// made here and not in the primary region, because only this node knows the client.

const errAnonymous = "NOPERM The primary region requires authentication, so this region refuses writes without it: " +
	"set a password here, or allow them with quorate-region-open yes (manager: database change --no-client-password)"

// opensPrimary reports whether a batch would let an unauthenticated client write a primary region
// that requires authentication.
func (ss *sessions) opensPrimary(s *state, u *fsm.Unit) bool {
	if s.Home == s.ID || s.Out || u.ReadOnly || !slices.ContainsFunc(u.Ops, writesData) || ss.opt.Config.Current().Region.Open {
		return false
	}
	primary := ss.forwarder.heartbeats.of(s.Home)
	if primary.heard.IsZero() && !s.All && !primary.unreachable() && ss.opt.Clients.Anonymous(u.Client) {
		// This node has just started, and must first learn whether the primary region requires
		// authentication. If the heartbeat fails, so does forwarding the write. An active-active
		// database (All) accepts writes without waiting for that heartbeat.
		_ = ss.forwarder.heartbeats.send(ss.forwarder.ctx, s.Member(s.Home), &heartbeat{})
		primary = ss.forwarder.heartbeats.of(s.Home)
	}
	return primary.protected && ss.opt.Clients.Anonymous(u.Client)
}

func writesData(op fsm.Op) bool { return op.Writes() }
