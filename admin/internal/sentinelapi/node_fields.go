package sentinelapi

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/transport"
)

// SENTINEL describes nodes with the fields of redis-server 7.0.15 --sentinel, in the same order.

// fieldList holds alternating names and values.
type fieldList []string

func (f *fieldList) add(name string, value any) { *f = append(*f, name, fmt.Sprint(value)) }

func (f fieldList) write(c *transport.Session) {
	c.Map(len(f) / 2)
	for _, text := range f {
		c.BulkString(text)
	}
}

// ago returns the milliseconds from t to the time of the view.
func (v *serviceView) ago(t time.Time) int64 { return max(v.now.Sub(t).Milliseconds(), 0) }

// downTime returns how long a node may be silent before it counts as down.
func (s *service) downTime(v *serviceView) time.Duration {
	if v.downAfter > 0 {
		return v.downAfter
	}
	return s.node().NodeTimeout() // This is a data node.
}

// unlinked reports whether there is no connection to a node. A crashed node is disconnected long
// before it counts as down. Clients need the flag: without it, node-redis keeps trying to connect
// to a dead primary forever.
func (s *service) unlinked(v *serviceView, p *peer) bool {
	n := s.node()
	if n == nil || p.node.ID == "" { // The node is known only from the configuration.
		return !p.down.IsZero()
	}
	return p.node.ID != v.self && !n.Linked(p.node.ID)
}

// nodeFields returns the fields that start every description. runID is the ID that the node
// reports.
func (s *service) nodeFields(v *serviceView, name, host string, port int, kind, runID string, p *peer) (f fieldList) {
	var flags []string
	pending, sent := 0, int64(0)
	if !p.asked.IsZero() {
		pending, sent = 1, v.ago(p.asked)
	}
	if !p.down.IsZero() {
		flags = append(flags, "s_down")
	}
	// Only a primary can be o_down.
	agreed := kind == "master" && (v.agreed || p.node.Failed && v.host == "")
	if agreed {
		flags = append(flags, "o_down")
	}
	flags = append(flags, kind)
	if s.unlinked(v, p) {
		flags = append(flags, "disconnected")
	}
	f.add("name", name)
	f.add("ip", host)
	f.add("port", port)
	f.add("runid", runID)
	f.add("flags", strings.Join(flags, ","))
	f.add("link-pending-commands", pending)
	f.add("link-refcount", 1)
	f.add("last-ping-sent", sent)
	f.add("last-ok-ping-reply", v.ago(p.heard))
	f.add("last-ping-reply", v.ago(p.heard))
	if !p.down.IsZero() {
		f.add("s-down-time", v.ago(p.down))
	}
	if agreed {
		f.add("o-down-time", v.ago(p.down))
	}
	f.add("down-after-milliseconds", s.downTime(v).Milliseconds())
	return f
}

// masterFields describes the primary under one service name.
func (s namedService) masterFields(v *serviceView, tls bool) fieldList {
	host, port := s.clientAddr(v.master.node, tls)
	f := s.nodeFields(v, s.name, host, port, "master", cmp.Or(v.master.Run, v.master.node.ID), &v.master)
	s.mu.Lock()
	since := s.since
	s.mu.Unlock()
	if since.IsZero() {
		since = s.started
	}
	f.add("info-refresh", v.ago(v.master.heard))
	f.add("role-reported", "master")
	f.add("role-reported-time", v.ago(since))
	f.add("config-epoch", v.epoch)
	f.add("num-slaves", len(v.replicas()))
	f.add("num-other-sentinels", len(v.otherSentinels()))
	f.add("quorum", v.needed())
	f.add("failover-timeout", cmp.Or(v.failoverTimeout, handOverLimit).Milliseconds())
	f.add("parallel-syncs", cmp.Or(v.parallelSyncs, max(v.nodes-1, 1)))
	if v.notificationScript != "" {
		f.add("notification-script", v.notificationScript)
	}
	if v.clientReconfigScript != "" {
		f.add("client-reconfig-script", v.clientReconfigScript)
	}
	return f
}

// masters implements SENTINEL MASTERS.
func (s handlers) masters(c *transport.Session, _ [][]byte) {
	var found []fieldList
	for _, of := range s.all() {
		if v, known := of.view(); known {
			found = append(found, of.masterFields(&v, s.overTLS(c)))
		}
	}
	c.Array(len(found))
	for _, f := range found {
		f.write(c)
	}
}

// replicas implements SENTINEL REPLICAS name.
func (s handlers) replicas(c *transport.Session, of namedService, v serviceView) {
	tls := s.overTLS(c)
	masterHost, masterPort := of.clientAddr(v.master.node, tls)
	all := v.replicas()
	c.Array(len(all))
	for _, p := range all {
		host, port := of.clientAddr(p.node, tls)
		f := of.nodeFields(&v, fmt.Sprintf("%s:%d", host, port), host, port, "slave", cmp.Or(p.Run, p.node.ID), &p)
		status, down := "ok", int64(0)
		if !p.Follows && p.node.ID != v.self || !p.down.IsZero() {
			status, down = "err", v.ago(p.heard)
		}
		f.add("info-refresh", v.ago(p.heard))
		f.add("role-reported", "slave")
		f.add("role-reported-time", v.ago(p.since))
		f.add("master-link-down-time", down)
		f.add("master-link-status", status)
		f.add("master-host", masterHost)
		f.add("master-port", masterPort)
		f.add("slave-priority", cmp.Or(p.Priority, 100))
		f.add("slave-repl-offset", p.Applied)
		f.add("replica-announced", 1)
		f.write(c)
	}
}

// sentinels implements SENTINEL SENTINELS name.
func (s handlers) sentinels(c *transport.Session, of namedService, v serviceView) {
	others := v.otherSentinels()
	c.Array(len(others))
	for _, p := range others {
		host, port := of.sentinelAddr(p.node, &p.peerStatus, s.overTLS(c))
		id := sentinelID(&p, "", nil)
		f := of.nodeFields(&v, id, host, port, "sentinel", id, &p)
		f.add("last-hello-message", v.ago(p.heard))
		f.add("voted-leader", "?")
		f.add("voted-leader-epoch", 0)
		f.write(c)
	}
}
