package sentinelapi

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// In plain mode, each of several nodes answers as a Sentinel, both on its client port and on its
// HTTP port, which defaults to Sentinel's port. It presents the leader as the master, and the other
// nodes as replicas and Sentinels. All nodes accept every command, but the leader replies fastest
// and passes every role check of a client library.
//
// By default, any name refers to this service, since only one primary could be meant. Applications
// can thus keep the name that they used with Redis. Libraries that search the list of all masters
// (redis-py) find "mymaster" and up to 64 names that clients have asked for, which the nodes
// exchange. Other names need the directive "sentinel monitor NAME". If it is present, only the
// configured names are valid, so that a wrong name is an error as in Redis.

// defaultName is the service name in Redis's sample sentinel.conf and in most applications.
const defaultName = "mymaster"

const (
	maxSentinelNames = 64  // The number of requested names to remember.
	maxSentinelName  = 256 // In bytes.
)

// Embedded is the Sentinel inside a data node. Its only service is the node's own server. It is
// safe for concurrent use.
type Embedded struct {
	service
	host    Host
	command *transport.Command
	ports   atomic.Pointer[portServers] // Nil without an HTTP port.

	namesMu sync.Mutex
	asked   []string // The names that clients have requested, most recent last.
}

// NewEmbedded returns the Sentinel of a data node. The command table is built before the node is
// opened, so localNode may return nil at first.
func NewEmbedded(host Host, localNode func() *node.Node) *Embedded {
	s := &Embedded{host: host}
	s.process, s.started, s.node = s, host.Started, localNode
	s.command = sentinelCommand(s, s.ownCommands()...)
	return s
}

// Command returns the SENTINEL command.
func (s *Embedded) Command() *transport.Command { return s.command }

// Watch monitors the other nodes until stop is closed. A single node first waits for others to
// join. Watch disconnects the clients whenever demoted returns true.
func (s *Embedded) Watch(clients *transport.Server, demoted func() bool, stop <-chan struct{}) {
	n := s.node()
	s.retire = clients.Retire
	n.Answer(s.serve)
	several := make(chan struct{})
	n.WhenClustered(func() { close(several) })
	select {
	case <-several:
	case <-stop:
		return
	}
	if names := s.host.Config.Current().SentinelNames; len(names) > 0 {
		n.Log().Info("Sentinel clients find these nodes by the names in the configuration; the addresses and quorums given there are ignored",
			"names", strings.Join(names, " "))
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	n.Forwarder.ConfirmListenWith(func() bool { return s.askListened(ctx) })
	wg.Go(func() { s.watch(ctx) })
	for removed := false; ; {
		s.ports.Load().review()
		was := removed
		if removed = n.Removal.Removed(); removed && !was {
			s.ports.Load().retire()
		}
		if demoted() {
			n.Log().Info("this server is now a replica: its clients must ask for the new master")
			clients.Retire()
		}
		next, changed := n.Pace.Next(refreshInterval, quietRefreshInterval)
		select {
		case <-stop:
			return
		case <-changed:
		case <-next:
		}
	}
}

// find implements catalog, and remembers the requested name.
func (s *Embedded) find(name string) *service {
	if s.knows(name) {
		return &s.service
	}
	return nil
}

// knows reports whether name refers to the service, and remembers that it was requested.
func (s *Embedded) knows(name string) bool {
	if configured := s.host.Config.Current().SentinelNames; len(configured) > 0 {
		return slices.Contains(configured, name)
	}
	if !validName(name) {
		return false
	}
	s.namesMu.Lock()
	defer s.namesMu.Unlock()
	if i := slices.Index(s.asked, name); i >= 0 {
		s.asked = append(slices.Delete(s.asked, i, i+1), name)
		return true
	}
	if len(s.asked) == maxSentinelNames {
		s.asked = slices.Delete(s.asked, 0, 1)
	}
	s.asked = append(s.asked, name)
	return true
}

// learn implements serviceOwner. It ignores new names once the list is full.
func (s *Embedded) learn(names []string) {
	s.namesMu.Lock()
	defer s.namesMu.Unlock()
	for _, name := range names {
		if len(s.asked) < maxSentinelNames && validName(name) && !slices.Contains(s.asked, name) {
			s.asked = slices.Insert(s.asked, 0, name)
		}
	}
}

// validName reports whether a name can appear in an event, whose fields are separated by spaces.
func validName(name string) bool {
	return name != "" && len(name) <= maxSentinelName && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == 0x7f })
}

// names implements serviceOwner.
func (s *Embedded) names() []string {
	if configured := s.host.Config.Current().SentinelNames; len(configured) > 0 {
		return configured
	}
	s.namesMu.Lock()
	defer s.namesMu.Unlock()
	names := slices.Clone(s.asked)
	if !slices.Contains(names, defaultName) {
		names = append(names, defaultName)
	}
	slices.Sort(names)
	return names
}

// all implements catalog.
func (s *Embedded) all() (all []namedService) {
	for _, name := range s.names() {
		all = append(all, namedService{name, &s.service})
	}
	return all
}

// id implements catalog.
func (s *Embedded) id() string { return s.node().ID() }

// overTLS implements catalog.
func (s *Embedded) overTLS(c *transport.Session) bool { return c.TLS() }

// settings implements serviceOwner. A data node has no Sentinel settings.
func (s *Embedded) settings() serviceSettings { return serviceSettings{} }

// hostnames implements serviceOwner.
func (s *Embedded) hostnames() bool { return s.host.Config.Current().Announce.Endpoint == "hostname" }

// identity implements serviceOwner.
func (s *Embedded) identity() peerStatus {
	// Already validated.
	priority, _ := strconv.Atoi(s.host.Config.Get("replica-priority")[0].Value)
	a := peerStatus{Run: s.host.RunID, Priority: priority}
	if ports := s.ports.Load(); ports != nil {
		a.Port = int(s.host.Config.Current().EffectiveMetricsPort())
		a.Listened = ports.listened()
	}
	return a
}

// publish implements serviceOwner.
func (s *Embedded) publish(events []event) {
	ports := s.ports.Load()
	if ports == nil {
		return
	}
	for _, name := range s.names() {
		for _, e := range events {
			ports.publish(e.channel, func(tls bool) string { return e.text(name, tls) })
		}
	}
}
