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

// Several nodes in plain mode do what servers of Redis do together with Sentinels: their majority elects another leader.
// But applications find their server through Sentinels, whose addresses they have. So each node answers as one: on the
// port of the pages, which is a Sentinel's by default (sentinel_port.go), and on the client port.
//
// To such a client the node that leads is the master, and the others are its replicas and Sentinels. All nodes take every
// command. The leader is named because it answers soonest, and because a client that is sent to it meets one whose role is
// master wherever its library looks.
//
// Any name is the name of this service. Who moves here from Sentinel has the old name in the configuration of all
// applications, and nothing here to configure, as there is only one master that could be meant. Libraries that ask for all
// masters and look for their name (redis-py) find it if it is "mymaster", or if others have asked for it; the nodes send
// each other the names. For other names there is the directive "sentinel monitor NAME". Where it names the service only
// these names are known, so that a wrong one is an error as it was before.
//
// Nothing of this decides anything: what is shown here is read from the slot map and from Raft.

// usualName is the name that Sentinel's own configuration file has, and most applications.
const usualName = "mymaster"

const (
	maxSentinelNames = 64  // that are remembered of those that clients have asked for
	maxSentinelName  = 256 // bytes
)

// Embedded is what a data node knows as a Sentinel: one service, its own. Safe for concurrent use.
type Embedded struct {
	service
	host    Host
	command *transport.Command
	ports   atomic.Pointer[sentinelPorts] // nil without pages

	namesMu sync.Mutex
	asked   []string // names that clients have asked for, the latest last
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

// Watch looks at the other nodes until stop closes, in plain mode. A node alone has none, and may get some while it runs.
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
	wg.Go(func() { s.watch(ctx) })
	for {
		s.ports.Load().review()
		if demoted() {
			n.Log().Info("this server is now a replica: its clients must ask for the new master")
			clients.Retire()
		}
		next, changed := n.Pace.Next(sentinelLook, sentinelQuiet)
		select {
		case <-stop:
			return
		case <-changed:
		case <-next:
		}
	}
}

// find implements sentinelSource, and remembers that a name was asked for.
func (s *Embedded) find(name string) *service {
	if s.knows(name) {
		return &s.service
	}
	return nil
}

// knows reports whether a name is that of the service, and remembers that it was asked for.
func (s *Embedded) knows(name string) bool {
	if configured := s.host.Config.Current().SentinelNames; len(configured) > 0 {
		return slices.Contains(configured, name)
	}
	if !sayable(name) {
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

// learn implements sentinelProcess: it remembers names that clients of another node have asked for, as long as there is room.
func (s *Embedded) learn(names []string) {
	s.namesMu.Lock()
	defer s.namesMu.Unlock()
	for _, name := range names {
		if len(s.asked) < maxSentinelNames && sayable(name) && !slices.Contains(s.asked, name) {
			s.asked = slices.Insert(s.asked, 0, name)
		}
	}
}

// sayable reports whether a name can stand in an event, whose words are separated by spaces.
func sayable(name string) bool {
	return name != "" && len(name) <= maxSentinelName && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == 0x7f })
}

// names implements sentinelProcess.
func (s *Embedded) names() []string {
	if configured := s.host.Config.Current().SentinelNames; len(configured) > 0 {
		return configured
	}
	s.namesMu.Lock()
	defer s.namesMu.Unlock()
	names := slices.Clone(s.asked)
	if !slices.Contains(names, usualName) {
		names = append(names, usualName)
	}
	slices.Sort(names)
	return names
}

// all implements sentinelSource.
func (s *Embedded) all() (all []namedService) {
	for _, name := range s.names() {
		all = append(all, namedService{name, &s.service})
	}
	return all
}

// id implements sentinelSource.
func (s *Embedded) id() string { return s.node().ID() }

// overTLS implements sentinelSource.
func (s *Embedded) overTLS(c *transport.Session) bool { return c.TLS() }

// settings implements sentinelProcess: a data node has none of its own.
func (s *Embedded) settings() serviceSettings { return serviceSettings{} }

// hostnames implements sentinelProcess.
func (s *Embedded) hostnames() bool { return s.host.Config.Current().Announce.Endpoint == "hostname" }

// itself implements sentinelProcess.
func (s *Embedded) itself() sentinelAnswer {
	priority, _ := strconv.Atoi(s.host.Config.Get("replica-priority")[0].Value) // Already validated.
	a := sentinelAnswer{Run: s.host.RunID, Priority: priority}
	if ports := s.ports.Load(); ports != nil {
		a.Port = int(s.host.Config.Current().EffectiveMetricsPort())
		a.Listened = ports.listened()
	}
	return a
}

// publish implements sentinelProcess.
func (s *Embedded) publish(events []sentinelEvent) {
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
