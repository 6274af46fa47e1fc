package server

import (
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/regions"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// This file decides where a client's command runs. In cluster mode, that is the local replica of
// the shard for the key's hash slot, or else the client is redirected. In plain mode, clients see a
// single server, so the Forwarder sends commands to the primaries on their behalf. With several
// regions, commands first pass through package regions. Each of these destinations is a
// transport.Group. transport.Router and transport.Parts document the methods.

// router adapts a node to transport.Router, with which client sessions find the shard for a slot.
type router struct {
	n       *node.Node
	regions *regions.Regions // Nil to bypass multi-region routing.
}

func (r *router) Cluster() bool { return r.n.Router.Cluster() }

func (r *router) Redirect(slot int) string { return r.n.Router.Redirect(slot) }

func (r *router) Level() rules.Level { return r.n.Level() }

func (r *router) ForTLS() transport.Router { return tlsRouter{r} }

func (r *router) Route(slot int) (g transport.Group, redirect string) {
	if f := r.n.Forwarder.Sessions(); f != nil && r.n.Replacement.Refusal() == "" {
		return r.inRegions(f), ""
	}
	replica, redirect := r.n.Router.Route(slot)
	if replica == nil || r.Cluster() {
		return routed(replica, redirect)
	}
	return r.inRegions(r.n.Forwarder.Standalone(replica)), ""
}

// inRegions returns the multi-region layer in place of g if the server is one of several regions.
// Otherwise, or if g is nil, it returns g.
func (r *router) inRegions(g transport.Group) transport.Group {
	if g != nil && r.regions != nil {
		if several := r.regions.Sessions(); several != nil {
			return several
		}
	}
	return g
}

func (r *router) Together(slots []uint16) bool { return r.n.Router.Together(slots) }

func (r *router) Local(slot int) transport.Group {
	if g := r.n.Router.Local(slot); g != nil {
		return g
	}
	return nil
}

func (r *router) Authority(slot int) transport.Group {
	if f := r.n.Forwarder.Sessions(); f != nil {
		return r.inRegions(f)
	}
	return r.inRegions(r.Local(slot))
}

func (r *router) Led() []transport.Group {
	if f := r.n.Forwarder.Sessions(); f != nil {
		return []transport.Group{f}
	}
	groups := r.n.Router.Led()
	out := make([]transport.Group, len(groups))
	for i, g := range groups {
		out[i] = g
	}
	return out
}

// routed converts g to an interface, so that a nil pointer becomes a nil interface.
func routed(g *store.Group, redirect string) (transport.Group, string) {
	if g == nil {
		return nil, redirect
	}
	return g, ""
}

// tlsRouter redirects clients to TLS ports. It holds a single pointer, so converting it to an
// interface does not allocate.
type tlsRouter struct{ *router }

func (r tlsRouter) Redirect(slot int) string { return r.n.Router.RedirectTLS(slot) }

func (r tlsRouter) Route(slot int) (transport.Group, string) {
	if r.n.Router.Cluster() {
		return routed(r.n.Router.RouteTLS(slot))
	}
	return r.router.Route(slot)
}

// parts provides the local shards on which keyless commands run in cluster mode.
type parts struct {
	n   *node.Node
	cfg *config.Config
}

func (p parts) linearizable() bool { return p.cfg.Current().ReplicaReads == "linearizable" }

func (p parts) Lost() int {
	return p.n.Reads.LostParts()
}

func (p parts) Writable() ([]transport.Part, string) {
	return toSessions(p.n.Reads.PartsLed())
}

func (p parts) Readable(lost int) ([]transport.Part, string) {
	return toSessions(p.n.Reads.Parts(lost, p.linearizable()))
}

func (p parts) Followed() ([]transport.Part, string) {
	return toSessions(p.n.Reads.PartsFollowed(p.linearizable()))
}

func (p parts) standby(anyway bool) ([]transport.Part, string) {
	return toSessions(p.n.Reads.StandbyParts(anyway))
}

// toSessions converts node.Part values to transport.Part values.
func toSessions(parts []node.Part, problem string) ([]transport.Part, string) {
	all := make([]transport.Part, len(parts))
	for i, p := range parts {
		all[i] = transport.Part{Slots: p.Slots, Led: p.Group != nil && !p.Stale, Group: p.Copy}
		if p.Group != nil {
			all[i].Group = p.Group
		}
	}
	return all, problem
}
