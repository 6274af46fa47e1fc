package sentinelapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// Raft elects the primary, but many clients ask a Redis Sentinel for its address. Quorate answers
// them from inside a data node (Embedded) or as a standalone Sentinel (Process). A service is one
// monitored server.
//
// This file has the SENTINEL subcommands that Embedded and Process share. The replies match those
// of redis-server 7.0.15 --sentinel. The subcommands that change settings are in embedded_config.go
// and process_config.go.

const errNoMaster = "ERR No such master with that name"

// handOverLimit is the timeout of SENTINEL FAILOVER.
const handOverLimit = 5 * time.Second

// catalog is what the shared handlers need from an Embedded or a Process.
type catalog interface {
	// find returns the service with the given name, or nil.
	find(name string) *service
	// all returns all names, sorted, with their services.
	all() []namedService
	// id returns this Sentinel's ID.
	id() string
	// overTLS reports whether replies to a client name the TLS ports.
	overTLS(*transport.Session) bool
}

type namedService struct {
	name string
	*service
}

// handlers implements the commands that both kinds of Sentinel share.
type handlers struct{ catalog }

// subcommand returns the table entry of a SENTINEL subcommand.
func subcommand(name string, arity int, since, syntax, summary string, run func(*transport.Session, [][]byte)) *transport.Command {
	return &transport.Command{Run: run, Spec: command.Spec{Name: name, Arity: arity, Flags: command.Admin, Group: "sentinel", Since: since,
		Complexity: "O(1)", Syntax: syntax, Summary: summary}}
}

// sentinelCommand returns SENTINEL with the shared subcommands and those in own.
func sentinelCommand(src catalog, own ...*transport.Command) *transport.Command {
	s := handlers{src}
	// named runs a subcommand whose first argument is the service's name.
	named := func(run func(*transport.Session, namedService, serviceView)) func(*transport.Session, [][]byte) {
		return func(c *transport.Session, args [][]byte) {
			of := s.find(string(args[2]))
			if of == nil {
				c.Error(errNoMaster)
				return
			}
			v, known := of.view()
			if !known {
				c.Error("TRYAGAIN The nodes have no leader yet")
				return
			}
			run(c, namedService{string(args[2]), of}, v)
		}
	}
	const name = "master-name"
	subs := append(own,
		subcommand("CKQUORUM", 3, "2.8.4", name, "Checks whether a majority of the nodes is reachable.", named(s.ckquorum)),
		subcommand("FAILOVER", -3, "2.8.4", name+" [COORDINATED]", "Makes another node the primary. The failover is always coordinated.", func(c *transport.Session, args [][]byte) {
			if len(args) > 4 || len(args) == 4 && !strings.EqualFold(string(args[3]), "COORDINATED") {
				c.Error("ERR syntax error")
				return
			}
			named(s.failover)(c, args)
		}),
		subcommand("GET-MASTER-ADDR-BY-NAME", 3, "2.8.4", name, "Returns the address of the primary.", s.address),
		subcommand("INFO-CACHE", -3, "3.2.0", name+" [master-name ...]", "Lists the nodes. Their INFO output is not cached.", s.infoCache),
		subcommand("IS-MASTER-DOWN-BY-ADDR", 6, "2.8.4", "ip port current-epoch runid", "Checks whether the node at an address is the primary and is unreachable.", s.isMasterDown),
		subcommand("MASTER", 3, "2.8.4", name, "Describes the primary.", named(s.master)),
		subcommand("MASTERS", 2, "2.8.4", "", "Describes the primary once for each service name.", s.masters),
		subcommand("MYID", 2, "6.2.0", "", "Returns the node's ID.", func(c *transport.Session, _ [][]byte) { c.BulkString(s.id()) }),
		subcommand("REPLICAS", 3, "5.0.0", name, "Describes the replicas.", named(s.replicas)),
		subcommand("SENTINELS", 3, "2.8.4", name, "Describes the other nodes as Sentinels.", named(s.sentinels)),
		subcommand("SLAVES", 3, "2.8.0", name, "Describes the replicas.", named(s.replicas)))
	subs = append(subs, valkeyNames(subs)...)
	slices.SortFunc(subs, func(a, b *transport.Command) int { return strings.Compare(a.Name, b.Name) })
	return &transport.Command{
		Spec: command.Spec{Name: "SENTINEL", Arity: -2, Flags: command.Admin, Group: "sentinel", Since: "2.8.4", Complexity: "Depends on subcommand.",
			Summary: "Serves clients that discover the primary through Sentinel."},
		Sub: subs,
	}
}

// valkeyNames returns Valkey's aliases of the subcommands in subs.
func valkeyNames(subs []*transport.Command) (more []*transport.Command) {
	for _, c := range subs {
		if strings.Contains(c.Name, "MASTER") {
			again := *c
			again.Name, again.Since = strings.NewReplacer("MASTERS", "PRIMARIES", "MASTER", "PRIMARY").Replace(c.Name), "8.0.0"
			more = append(more, &again)
		}
	}
	return more
}

// master implements SENTINEL MASTER name. A data node without a majority replies with an error, because
// only that makes node-redis try the next Sentinel. A Process reports s_down, like a Redis Sentinel.
func (s handlers) master(c *transport.Session, of namedService, v serviceView) {
	if v.alone && v.host == "" {
		c.Error("TRYAGAIN This node cannot reach a majority: ask another Sentinel")
		return
	}
	of.masterFields(&v, s.overTLS(c)).write(c)
}

// address implements SENTINEL GET-MASTER-ADDR-BY-NAME name.
//
// An isolated Process, or a data node without a majority, returns no address. The others may have
// elected a new primary, and client libraries then try the next Sentinel. A Process that still
// reaches some nodes returns the last primary, like a Redis Sentinel that cannot replace it.
func (s handlers) address(c *transport.Session, args [][]byte) {
	of := s.find(string(args[2]))
	if of == nil {
		c.NullArray()
		return
	}
	v, known := of.view()
	if !known || v.alone && !v.hearsSome() {
		c.NullArray()
		return
	}
	host, port := of.clientAddr(v.master.node, s.overTLS(c))
	c.Array(2)
	c.BulkString(host)
	c.BulkString(strconv.Itoa(port))
}

// hearsSome reports whether a Process reaches another node, or has not joined the server yet.
func (v *serviceView) hearsSome() bool {
	if v.host == "" {
		return false
	}
	for _, p := range append([]peer{v.master}, v.others...) {
		if p.node.ID != v.self && p.down.IsZero() {
			return true
		}
	}
	return v.self == ""
}

// ckquorum implements SENTINEL CKQUORUM name by querying all nodes. It counts Sentinels as Redis
// does. A failover is possible only if a majority of the voters remains without the primary.
func (s handlers) ckquorum(c *transport.Session, of namedService, v serviceView) {
	var ids []string
	for _, p := range append([]peer{v.master}, v.others...) {
		if p.node.ID != v.self {
			ids = append(ids, p.node.ID)
		}
	}
	there := of.reached(ids)
	there[v.self] = true
	usable, sentinels := len(there), v.nodes
	if others := v.otherSentinels(); v.host != "" {
		usable, sentinels = 1, len(others)+1
		for _, p := range others {
			if there[p.node.ID] {
				usable++
			}
		}
	}
	var missing []string
	if usable < v.needed() {
		missing = append(missing, "Not enough available Sentinels to reach the specified quorum for this master")
	}
	if usable < sentinels/2+1 || v.host != "" && !of.electsWithout(v.master.node.ID, there) {
		missing = append(missing, "Not enough available Sentinels to reach the majority and authorize a failover")
	}
	if len(missing) > 0 {
		c.Error(fmt.Sprintf("NOQUORUM %d usable Sentinels. %s", usable, strings.Join(missing, ". ")))
		return
	}
	c.Simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
}

// reached queries the given nodes and returns those that respond.
func (s *service) reached(ids []string) map[string]bool {
	ctx, cancel := context.WithTimeout(context.Background(), pingInterval)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	there := map[string]bool{}
	for _, id := range ids {
		wg.Go(func() {
			if _, err := s.send(ctx, id, peerRequest{}); err == nil {
				mu.Lock()
				there[id] = true
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return there
}

// electsWithout reports whether the reachable nodes could elect a leader if master failed.
func (s *service) electsWithout(master string, there map[string]bool) bool {
	g := s.group()
	if g == nil {
		return false
	}
	voters, left := 0, 0
	for _, m := range g.Members() {
		if m.Suffrage == raft.Voter {
			voters++
			if id := string(m.ID); id != master && there[id] {
				left++
			}
		}
	}
	return left > voters/2
}

const (
	errNoGoodReplica = "NOGOODSLAVE No suitable replica to promote"
	errInProgress    = "INPROG Failover already in progress"
)

// failover implements SENTINEL FAILOVER name.
func (s handlers) failover(c *transport.Session, of namedService, v serviceView) {
	ctx, cancel := context.WithTimeout(context.Background(), handOverLimit)
	defer cancel()
	refused := ""
	of.ordered.Store(true)
	if leader := v.master.node.ID; v.alone || len(v.replicas()) == 0 {
		refused = errNoGoodReplica
	} else if leader == v.self {
		refused = of.handOver(ctx)
	} else if a, err := of.send(ctx, leader, peerRequest{HandOver: true}); err != nil {
		refused = errInProgress // The primary is down, so the others elect a new one if they can.
	} else {
		refused = a.HandOver
	}
	if refused != "" {
		of.ordered.Store(false)
		c.Error(refused)
		return
	}
	c.OK()
}

// handOver transfers this node's leadership. It returns an error reply, or "" on success.
func (s *service) handOver(ctx context.Context) string {
	g := s.group()
	if g == nil || !g.Leading() || !s.handing.CompareAndSwap(false, true) {
		return errInProgress
	}
	defer s.handing.Store(false)
	if !s.hasSuccessor(g) {
		return errNoGoodReplica
	}
	err := g.TransferToAny(ctx)
	switch {
	case errors.Is(err, store.ErrNobodyThere):
		return errNoGoodReplica
	case err != nil:
		return "ERR Leadership transfer failed: " + err.Error()
	}
	return ""
}

// hasSuccessor reports whether another node could lead. A new node cannot until it has received the
// data and become a voter.
func (s *service) hasSuccessor(g *store.Replica) bool {
	m := s.node().Map()
	return slices.ContainsFunc(g.Members(), func(member raft.Server) bool {
		other := m.Nodes[slots.NodeOf(string(member.ID))]
		return member.Suffrage == raft.Voter && string(member.ID) != g.Self() && other != nil && !other.Witness
	})
}

// isMasterDown implements SENTINEL IS-MASTER-DOWN-BY-ADDR ip port epoch runid. Redis Sentinels use
// it to request a vote. They never get one, because the nodes elect their own leader.
func (s handlers) isMasterDown(c *transport.Session, args [][]byte) {
	port, err := strconv.ParseInt(string(args[3]), 10, 64)
	if _, bad := strconv.ParseInt(string(args[4]), 10, 64); err != nil || bad != nil {
		c.Error("ERR value is not an integer or out of range")
		return
	}
	down := int64(0)
	for _, of := range s.all() {
		if v, known := of.view(); known && !v.master.down.IsZero() {
			if host, at := of.clientAddr(v.master.node, s.overTLS(c)); host == string(args[2]) && int64(at) == port {
				down = 1
			}
		}
	}
	c.Array(3)
	c.Int(down)
	c.BulkString("*")
	c.Int(0)
}

// infoCache implements SENTINEL INFO-CACHE name [name ...]. It replies as Redis does for a node
// whose INFO is not cached.
func (s handlers) infoCache(c *transport.Session, args [][]byte) {
	views := map[string]serviceView{}
	var names []string
	for _, a := range args[2:] {
		name := string(a)
		if of := s.find(name); of != nil && !slices.Contains(names, name) {
			if v, known := of.view(); known {
				names, views[name] = append(names, name), v
			}
		}
	}
	c.Array(2 * len(names))
	for _, name := range names {
		v := views[name]
		nodes := len(v.replicas()) + 1
		c.BulkString(name)
		c.Array(nodes)
		for range nodes {
			c.Array(2)
			c.Int(0)
			c.Null()
		}
	}
}

// helpCommand returns a HELP subcommand that replies with lines.
func helpCommand(lines []string) *transport.Command {
	return subcommand("HELP", 2, "6.2.0", "", "Lists the subcommands.", func(c *transport.Session, _ [][]byte) {
		c.Array(len(lines))
		for _, l := range lines {
			c.Simple(l)
		}
	})
}

// word reports whether arg equals w, ignoring case.
func word(arg []byte, w string) bool { return strings.EqualFold(string(arg), w) }
