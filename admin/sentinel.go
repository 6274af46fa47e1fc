package admin

import (
	"context"
	"slices"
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

// sentinel is what a data node knows as a Sentinel: one service, its own. Safe for concurrent use.
type sentinel struct {
	service
	a       *Admin
	command *transport.Command
	ports   atomic.Pointer[sentinelPorts] // nil without pages

	namesMu sync.Mutex
	asked   []string // names that clients have asked for, the latest last
}

func newSentinel(a *Admin) *sentinel {
	s := &sentinel{a: a}
	s.service.process, s.started = s, a.Started
	s.node = func() *node.Node { return a.Node }
	return s
}

// OneServer reports whether the node is started as one of several in plain mode. One that becomes that while it runs
// answers SENTINEL on the port of the pages only: to clients on its own port the commands of a server never change.
func (a *Admin) OneServer() bool {
	if a.Config == nil {
		return false
	}
	s := a.Config.Current()
	return s.Several() && !s.ClusterEnabled
}

// SentinelCommand is SENTINEL, with what the node knows as one.
func (a *Admin) SentinelCommand() *transport.Command {
	a.sentinel = newSentinel(a)
	a.sentinel.command = sentinelCommand(a.sentinel, a.sentinel.ownCommands()...)
	return a.sentinel.command
}

// WatchNodes looks at the other nodes until stop closes, in plain mode. A node alone has none, and may get some while it runs.
func (a *Admin) WatchNodes(clients *transport.Server, stop <-chan struct{}) {
	s := a.sentinel
	if s == nil {
		return
	}
	s.retire = clients.Retire
	a.Node.Answer(s.serve)
	several := make(chan struct{})
	a.Node.WhenClustered(func() { close(several) })
	select {
	case <-several:
	case <-stop:
		return
	}
	if names := a.Config.Current().SentinelNames; len(names) > 0 {
		a.Node.Log().Info("Sentinel clients find these nodes by the names in the configuration; the addresses and quorums given there are ignored",
			"names", strings.Join(names, " "))
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { s.watch(ctx) })
	for {
		s.ports.Load().review()
		if a.demoted() {
			a.Node.Log().Info("this server is now a replica: its clients must ask for the new master")
			clients.Retire()
		}
		next, changed := a.Node.Pace.Next(sentinelLook, sentinelQuiet)
		select {
		case <-stop:
			return
		case <-changed:
		case <-next:
		}
	}
}

// find implements sentinelSource, and remembers that a name was asked for.
func (s *sentinel) find(name string) *service {
	if s.knows(name) {
		return &s.service
	}
	return nil
}

// knows reports whether a name is that of the service, and remembers that it was asked for.
func (s *sentinel) knows(name string) bool {
	if configured := s.a.Config.Current().SentinelNames; len(configured) > 0 {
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
func (s *sentinel) learn(names []string) {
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
func (s *sentinel) names() []string {
	if configured := s.a.Config.Current().SentinelNames; len(configured) > 0 {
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
func (s *sentinel) all() (all []namedService) {
	for _, name := range s.names() {
		all = append(all, namedService{name, &s.service})
	}
	return all
}

// id implements sentinelSource.
func (s *sentinel) id() string { return s.a.Node.ID() }

// overTLS implements sentinelSource.
func (s *sentinel) overTLS(c *transport.Session) bool { return c.TLS() }

// settings implements sentinelProcess: a data node has none of its own.
func (s *sentinel) settings() serviceSettings { return serviceSettings{} }

// hostnames implements sentinelProcess.
func (s *sentinel) hostnames() bool { return s.a.Config.Current().Announce.Endpoint == "hostname" }

// itself implements sentinelProcess.
func (s *sentinel) itself() sentinelAnswer {
	a := sentinelAnswer{Run: s.a.RunID, Priority: int(atoi([]byte(directive(s.a.Config, "replica-priority"))))}
	if ports := s.ports.Load(); ports != nil {
		a.Port = int(s.a.Config.Current().EffectiveMetricsPort())
		a.Listened = ports.listened()
	}
	return a
}

// publish implements sentinelProcess.
func (s *sentinel) publish(events []sentinelEvent) {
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
