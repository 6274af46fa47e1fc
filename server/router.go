package server

import (
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/regions"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// router adapts a node to what sessions need.
type router struct {
	n       *node.Node
	regions *regions.Regions // nil: the groups themselves are wanted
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

// inRegions returns what sessions use in the place of a plain server's groups, which may be nil.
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

// routed keeps a group that isn't there from being an interface that is.
func routed(g *store.Group, redirect string) (transport.Group, string) {
	if g == nil {
		return nil, redirect
	}
	return g, ""
}

// tlsRouter is a router for clients with TLS. As it is one pointer, it becomes an interface without an allocation.
type tlsRouter struct{ *router }

func (r tlsRouter) Redirect(slot int) string { return r.n.Router.RedirectTLS(slot) }

func (r tlsRouter) Route(slot int) (transport.Group, string) {
	if r.n.Router.Cluster() {
		return routed(r.n.Router.RouteTLS(slot))
	}
	return r.router.Route(slot)
}

// parts adapts a node to what sessions ask in cluster mode without naming a key.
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

// toSessions returns parts as sessions see them.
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
