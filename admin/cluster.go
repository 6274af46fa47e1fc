package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/transport"
)

// ClusterCommands are CLUSTER and its subcommands, and the file nodes.conf.
type ClusterCommands struct {
	a *Admin
}

// clusterCommand is CLUSTER. What a cluster looks like comes from the committed
// slot map, so all nodes answer the same. A node counts as a master of the slots
// of the groups it leads, and as a replica of another one if it was made one (CLUSTER REPLICATE).
func (cc *ClusterCommands) clusterCommand() *transport.Command {
	sub := func(name string, arity int, since, complexity, summary, syntax string, run func(*transport.Session, [][]byte), tips ...string) *transport.Command {
		return &transport.Command{Run: cc.inCluster(run), Spec: command.Spec{Name: name, Arity: arity, Flags: command.Stale,
			Group: "cluster", Since: since, Complexity: complexity, Summary: summary, Syntax: syntax, Tips: tips}}
	}
	const changes = "nondeterministic_output"
	const perNode = "O(N) where N is the total number of Cluster nodes"
	slaves := sub("SLAVES", 3, "3.0.0", "O(1)", "Lists the replicas of a node, as REPLICAS does.", "node-id", cc.clusterReplicas, changes)
	slaves.Deprecated, slaves.ReplacedBy = "5.0.0", "`CLUSTER REPLICAS`"
	ranges := sub("SLOTS", 2, "3.0.0", perNode, "Lists the ranges of slots with the nodes that serve them.", "", cc.onceMapped(cc.clusterSlots), changes)
	ranges.Deprecated, ranges.ReplacedBy = "7.0.0", "`CLUSTER SHARDS`"
	shards := sub("SHARDS", 2, "7.0.0", "O(N) where N is the total number of cluster nodes", "Lists the shards with their slots and nodes.", "", cc.onceMapped(cc.clusterShards), changes)
	ranges.Redirects, shards.Redirects = true, true
	ofOperators := []*transport.Command{
		sub("REPLICAS", 3, "5.0.0", "O(1)", "Lists the replicas of a node.", "node-id", cc.clusterReplicas, changes),
		slaves,
		sub("COUNT-FAILURE-REPORTS", 3, "3.0.0", "O(N) where N is the number of failure reports", "Returns the number of failure reports for a node.", "node-id", cc.clusterFailureReports, changes),
	}
	for _, c := range ofOperators {
		c.Flags |= command.Admin
	}
	subs := slices.Concat(cc.clusterChanges(), cc.clusterOperations(), ofOperators, []*transport.Command{
		cc.clusterFailoverCommand(), cc.clusterMigration(),
		ranges, shards,
		sub("NODES", 2, "3.0.0", perNode, "Lists the nodes of the cluster.", "", cc.clusterNodes, changes),
		sub("LINKS", 2, "7.0.0", perNode, "Lists the connections with other nodes.", "", cc.clusterLinks, changes),
		sub("INFO", 2, "3.0.0", "O(1)", "Returns the state of the cluster.", "", cc.clusterInfo, changes),
		sub("MYID", 2, "3.0.0", "O(1)", "Returns the ID of this node.", "", func(s *transport.Session, _ [][]byte) { s.BulkString(cc.a.Node.ID()) }),
		sub("KEYSLOT", 3, "3.0.0", "O(N) where N is the number of bytes in the key", "Returns the hash slot of a key.", "key", clusterKeyslot),
		sub("COUNTKEYSINSLOT", 3, "3.0.0", "O(1)", "Counts the keys in a hash slot.", "slot", cc.clusterCountKeys),
		sub("GETKEYSINSLOT", 4, "3.0.0", "O(log(N)) where N is the number of requested keys", "Lists keys of a hash slot.", "slot count", cc.clusterGetKeys, changes),
		sub("MYSHARDID", 2, "7.2.0", "O(1)", "Returns the ID of this node's shard.", "", cc.clusterMyShardID, changes),
		sub("SLOT-STATS", -4, "8.2.0", "O(N) where N is the number of slots", "Counts the keys of each slot of this node's shard.",
			"<SLOTSRANGE start-slot end-slot | ORDERBY metric [LIMIT limit] [ASC | DESC]>", cc.clusterSlotStats, changes),
	})
	subs = append(subs, &transport.Command{Run: clusterHelpFor(subs), Spec: helpSpec("cluster", "5.0.0", command.Loading|command.Stale)})
	return &transport.Command{
		Spec: command.Spec{Name: "CLUSTER", Arity: -2, Group: "cluster", Since: "3.0.0", Complexity: "Depends on subcommand.",
			Summary: "Inspects and manages the cluster.",
			Differs: "Changes to the cluster apply to all nodes at once. You do not need to " +
				"repeat `DELSLOTS`, `FORGET` or `SETSLOT NODE` on the other nodes, but doing so is " +
				"harmless.\n" +
				"`NODES`, `SLOTS`, `SHARDS`: Only nodes that were assigned with `REPLICATE` are " +
				"shown as replicas. All other nodes are shown as masters, and the replicas that " +
				"they hold of other shards are not listed, except by `SLOTS` while one node is the " +
				"primary of every shard. A node that is loading answers `SLOTS` and `SHARDS` as soon as " +
				"it knows all primaries. The `PONG` time is the last contact with " +
				"the node. The `PING` time is 0 while the node is connected.\n" +
				"`BUMPEPOCH` always replies `STILL`, and `SET-CONFIG-EPOCH` has no effect, because " +
				"epochs are Raft terms.\n" +
				"`FORGET` also works on a plain server with several nodes, for both dead and " +
				"running nodes. In plain mode, it replies when it is safe to stop the next node.\n" +
				"`COUNT-FAILURE-REPORTS` returns 1 for a failed node, because only the leader of " +
				"the slot map decides whether a node has failed.\n" +
				"`INFO` does not count messages, and has additional fields named `quorate_*`.\n" +
				"`MEET` replies when the nodes have met. If that takes more than two seconds, it " +
				"replies `OK` and the node keeps trying. Two clusters merge if one of them has no " +
				"keys, and the nodes of that cluster keep their IDs, slots and masters. If the " +
				"clusters cannot merge, the reply is an error with the reason: both have keys, " +
				"their `masterauth` differs, or one runs an older release.\n" +
				"`RESET` gives the node a new ID even with `SOFT`, because the old ID has voted in " +
				"elections.\n" +
				"`SETSLOT MIGRATING` and `IMPORTING` only mark a slot. The first `MIGRATE` of one " +
				"of its keys without `COPY`, or `SETSLOT NODE` on the target, " +
				"moves the whole slot, so clients " +
				"never get `-ASK`. `SETSLOT NODE` replies when the target has the slot and its keys. " +
				"For " +
				"consecutive slots, as redis-cli moves them, it replies up to a second earlier, " +
				"and the slot remains available on its old node until it has moved.\n" +
				"`SHARDS`: `replication-offset` counts log entries.\n" +
				"`COUNTKEYSINSLOT`, `GETKEYSINSLOT` and `SLOT-STATS` fail while the slot has no " +
				"primary.\n" +
				"`MYSHARDID` and `SLOT-STATS` come from later versions of Redis. `SLOT-STATS` " +
				"reports only key counts."},
		Sub: subs,
	}
}

const (
	errNoClusterSupport = "ERR This instance has cluster support disabled"
	errLoading          = "LOADING Redis is loading the dataset in memory"
)

// inCluster refuses a command outside cluster mode, with Redis's words.
func (cc *ClusterCommands) inCluster(run func(*transport.Session, [][]byte)) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		if !cc.a.Node.Router.Cluster() {
			s.Error(errNoClusterSupport)
			return
		}
		switch { // who has given slots to nodes sees them there
		case word(args[1], "NODES"):
			cc.a.Node.Slots.AwaitAgreement(changeWithin)
		case word(args[1], "SLOTS"), word(args[1], "SHARDS"), word(args[1], "INFO"), word(args[1], "COUNTKEYSINSLOT"):
			cc.a.Node.Slots.AwaitAssigned(time.Second) // clients look again
		}
		run(s, args)
	}
}

// onceMapped refuses a command until the node has a slot map, and while it is loading, until it knows the
// primary of every slot. Libraries adopt an empty map, but ask another node after an error.
func (cc *ClusterCommands) onceMapped(run func(*transport.Session, [][]byte)) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		m := cc.a.Node.Map()
		leaderless := func(group uint32) bool { return m.LeaderOf(m.Groups[group]) == nil }
		if m.Cluster == "" || cc.a.Node.Startup.Loading() && slices.ContainsFunc(m.Slots[:], leaderless) {
			s.Error(errLoading)
			return
		}
		run(s, args)
	}
}

// clusterSlots implements CLUSTER SLOTS: for each range first, last and the node
// that leads its group, followed by that node's replicas.
func (cc *ClusterCommands) clusterSlots(s *transport.Session, _ [][]byte) {
	m := cc.a.Node.Map()
	rows, standbys := servedRanges(m), m.Standbys()
	s.Array(len(rows))
	for _, row := range rows {
		nodes := []*slots.Node{m.Nodes[row.leader]}
		for _, r := range append(m.ReplicasOf(row.leader), standbys...) {
			if g := m.Serving(row.First); !r.Failed && slices.Contains(g.Members, r.ID) && !cc.a.Node.Leadership.Copying(g.ID, r.ID) {
				nodes = append(nodes, r)
			}
		}
		s.Array(2 + len(nodes))
		s.Int(int64(row.First))
		s.Int(int64(row.Last))
		for _, n := range nodes {
			cc.writeNode(s.Writer, m, n, s.TLS())
		}
	}
}

// servedRange is a range of slots and the node that leads their group.
type servedRange struct {
	slots.Range
	leader string
}

// servedRanges returns the ranges in the order of their slots, as Redis lists
// them: clients take the first node for what has no key.
func servedRanges(m *slots.Map) []servedRange {
	var rows []servedRange
	for id, ranges := range m.ByLeader() {
		for _, r := range ranges {
			rows = append(rows, servedRange{r, id})
		}
	}
	slices.SortFunc(rows, func(a, b servedRange) int { return int(a.First) - int(b.First) })
	return rows
}

// clusterShards implements CLUSTER SHARDS: a shard is a master with its replicas.
func (cc *ClusterCommands) clusterShards(s *transport.Session, _ [][]byte) {
	m := cc.a.Node.Map()
	led := m.ByLeader()
	var masters []*slots.Node
	for _, id := range m.NodeIDs() {
		if n := m.Nodes[id]; m.MasterOf(n) == nil {
			masters = append(masters, n)
		}
	}
	var asked []node.Position
	for _, master := range masters {
		if g := m.HomeOf(master.ID); g != nil {
			for _, n := range append(m.ReplicasOf(master.ID), master) {
				asked = append(asked, node.Position{Node: n.ID, Group: g.ID})
			}
		}
	}
	at := cc.a.Node.Status.Positions(m, asked)
	s.Array(len(masters))
	for _, master := range masters {
		s.Map(2)
		s.BulkString("slots")
		s.Array(2 * len(led[master.ID]))
		for _, r := range led[master.ID] {
			s.Int(int64(r.First))
			s.Int(int64(r.Last))
		}
		group := uint32(0)
		if g := m.HomeOf(master.ID); g != nil {
			group = g.ID
		}
		replicas := m.ReplicasOf(master.ID)
		s.BulkString("nodes")
		s.Array(1 + len(replicas))
		cc.writeShardMember(s, m, master, "master", at[node.Position{Node: master.ID, Group: group}])
		for _, r := range replicas {
			cc.writeShardMember(s, m, r, "replica", at[node.Position{Node: r.ID, Group: group}])
		}
	}
}

// writeShardMember writes a node of CLUSTER SHARDS. Its offset is its place in the log of the shard's group.
func (cc *ClusterCommands) writeShardMember(s *transport.Session, m *slots.Map, n *slots.Node, role string, offset uint64) {
	health := "online"
	switch {
	case n.Failed:
		health = "fail"
	case role == "replica" && offset == 0:
		health = "loading"
	}
	cc.writeShardNode(s.Writer, m, n)
	s.BulkString("role")
	s.BulkString(role)
	s.BulkString("replication-offset")
	s.Int(int64(offset))
	s.BulkString("health")
	s.BulkString(health)
}

// clusterNodes implements CLUSTER NODES.
//
// A node that is alone serves all slots from its start on, so that it can be used at once. redis-cli --cluster create wants nodes
// without any, and asks for INFO just before: to that question an unused node has none.
func (cc *ClusterCommands) clusterNodes(s *transport.Session, _ [][]byte) {
	s.Verbatim("txt", cc.nodesText(s.TLS(), s.Before() == "INFO" && cc.a.Node.Join.Pristine(), true))
}

// nodesText describes all nodes. Without times it changes only with the cluster.
func (cc *ClusterCommands) nodesText(tls, unused, times bool) string {
	m := cc.a.Node.Map()
	var b strings.Builder
	if m.Cluster == "" {
		self := cc.a.Node.Self()
		fmt.Fprintf(&b, "%s %s myself,master - 0 0 0 connected\n", self.ID, cc.nodesAddress(m, &self, tls))
		return b.String()
	}
	led := ownedSlots(m)
	for _, id := range m.NodeIDs() {
		b.WriteString(cc.nodeText(m, m.Nodes[id], tls, times))
		if !unused {
			for _, r := range led[id] {
				fmt.Fprintf(&b, " %s", r)
			}
		}
		if id == cc.a.Node.ID() {
			cc.forgetMoved(m)
			b.WriteString(cc.a.marks.text())
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// ownedSlots returns the slots of each node as CLUSTER NODES has them: those that it serves, and those of a group that has had no leader yet
// and is to be led by it. redis-cli --cluster create asks for them as soon as the nodes have met, and ends with an error if some are missing.
func ownedSlots(m *slots.Map) map[string][]slots.Range {
	return m.By(func(g *slots.Group) string {
		if n := cmp.Or(m.Nodes[g.Leader], m.Nodes[g.Preferred]); n != nil {
			return n.ID
		}
		return ""
	})
}

// nodeText describes a node as CLUSTER NODES does, but for its slots. A ping is under way from when a node was last heard of until it is
// heard of again.
func (cc *ClusterCommands) nodeText(m *slots.Map, n *slots.Node, tls, times bool) string {
	flags, link, of, epoch := "master", "connected", "-", epochOf(m, n.ID)
	if master := m.MasterOf(n); master != nil {
		flags, of, epoch = "slave", master.ID, epochOf(m, master.ID)
	}
	if n.ID == cc.a.Node.ID() {
		flags = "myself," + flags
	} else if n.Failed {
		flags, link = flags+",fail", "disconnected"
	} else if cc.a.Node.Health.Lost(n.ID) {
		flags, link = flags+",fail?", "disconnected"
	}
	ping, pong := int64(0), int64(0)
	if heard := cc.a.Node.Heard(n.ID); times && !heard.IsZero() {
		if pong = heard.UnixMilli(); link != "connected" {
			ping = pong
		}
	}
	return fmt.Sprintf("%s %s %s %s %d %d %d %s", n.ID, cc.nodesAddress(m, n, tls), flags, of, ping, pong, epoch, link)
}

// epochOf returns the term in which a node leads, the largest if it leads several groups.
func epochOf(m *slots.Map, id string) (epoch uint64) {
	for _, g := range m.Groups {
		if g.Leader == id {
			epoch = max(epoch, g.Term)
		}
	}
	return epoch
}

// currentEpoch returns a number that grows with the cluster's changes, and is at least as large as each node's.
func currentEpoch(m *slots.Map) uint64 {
	epoch := m.Epoch
	for _, g := range m.Groups {
		epoch = max(epoch, g.Term)
	}
	return epoch
}

// clusterInfo implements CLUSTER INFO. cluster_state says whether all slots are served, as in Redis, and
// quorate_complete whether the cluster can do without a node: see node.Redundancy.
func (cc *ClusterCommands) clusterInfo(s *transport.Session, _ [][]byte) {
	m := cc.a.Node.Map()
	assigned, served := m.Assigned()
	failed, lost, leaders := 0, 0, map[string]bool{}
	for id, ranges := range m.ByLeader() {
		if !m.Nodes[id].Failed && cc.a.Node.Health.Lost(id) {
			lost += slots.Count(ranges)
		}
	}
	for _, n := range m.Nodes {
		if n.Failed {
			failed++
		}
	}
	for _, g := range m.Groups {
		if g.Leader != "" {
			leaders[g.Leader] = true
		}
	}
	state := "fail"
	if cc.majority() && (served == hashslot.Count || !cc.a.Config.Current().ClusterFullCoverage) {
		state = "ok"
	}
	complete := cc.a.Node.Placement.Redundancy()
	var b strings.Builder
	for _, f := range []struct {
		name  string
		value any
	}{
		{"cluster_state", state},
		{"cluster_slots_assigned", assigned},
		{"cluster_slots_ok", served - lost},
		{"cluster_slots_pfail", lost},
		{"cluster_slots_fail", assigned - served},
		{"cluster_known_nodes", max(1, len(m.Nodes))},
		{"cluster_size", len(leaders)},
		{"cluster_current_epoch", currentEpoch(m)},
		{"cluster_my_epoch", epochOf(m, cc.a.Node.ID())},
		{"cluster_stats_messages_sent", 0},
		{"cluster_stats_messages_received", 0},
		{"total_cluster_links_buffer_limit_exceeded", 0},
		{"quorate_failed_nodes", failed},
		{"quorate_map_version", m.Version},
		{"quorate_releases", cc.a.Node.Releases()},
		{"quorate_feature_level", cc.a.Node.Level()},
		{"quorate_complete", complete},
		{"quorate_incomplete_reason", complete.Reason},
	} {
		fmt.Fprintf(&b, "%s:%v\r\n", f.name, f.value)
	}
	s.Verbatim("txt", b.String())
}

func clusterKeyslot(s *transport.Session, args [][]byte) { s.Int(int64(hashslot.Of(args[2]))) }

// integerArg parses a number, or writes the error.
func integerArg(s *transport.Session, arg []byte) (int64, bool) {
	n, ok := keyspace.ParseInt(arg)
	if !ok {
		s.Error("ERR value is not an integer or out of range")
	}
	return n, ok
}

// clusterCountKeys implements CLUSTER COUNTKEYSINSLOT: 0 if clients don't expect the slot at this node.
func (cc *ClusterCommands) clusterCountKeys(s *transport.Session, args [][]byte) {
	slot, ok := integerArg(s, args[2])
	if !ok {
		return
	}
	if slot < 0 || slot >= hashslot.Count {
		s.Error("ERR Invalid slot")
		return
	}
	g, problem := cc.a.Node.Reads.SlotReplica(int(slot))
	if problem != "" {
		s.Error(problem)
		return
	}
	n := 0
	if g != nil {
		g.View(func(m *fsm.Machine) { n = m.Keyspace().DB(s.DB()).Slot(uint16(slot)).Len() })
	}
	s.Int(int64(n))
}

// keysIn returns how many keys of a slot, in all databases, this node has as its master or a replica of that, or an error reply.
func (cc *ClusterCommands) keysIn(slot int) (n int, problem string) {
	g, problem := cc.a.Node.Reads.SlotReplica(slot)
	if g != nil {
		g.View(func(m *fsm.Machine) { n = m.Keyspace().KeysInSlot(uint16(slot)) })
	}
	return n, problem
}

// clusterGetKeys implements CLUSTER GETKEYSINSLOT.
func (cc *ClusterCommands) clusterGetKeys(s *transport.Session, args [][]byte) {
	slot, ok := integerArg(s, args[2])
	if !ok {
		return
	}
	count, ok := integerArg(s, args[3])
	if !ok {
		return
	}
	if slot < 0 || slot >= hashslot.Count || count < 0 {
		s.Error("ERR Invalid slot or number of keys")
		return
	}
	g, problem := cc.a.Node.Reads.SlotReplica(int(slot))
	if problem != "" {
		s.Error(problem)
		return
	}
	var keys []string
	if g != nil && !cc.handedOver(int(slot)) {
		g.View(func(m *fsm.Machine) {
			d := m.Keyspace().DB(s.DB()).Slot(uint16(slot))
			for i := 0; i < d.Len() && int64(i) < count; i++ {
				keys = append(keys, strings.Clone(d.At(i).Key()))
			}
		})
	}
	s.Array(len(keys))
	for _, k := range keys {
		s.BulkString(k)
	}
}

// clusterReplicas implements CLUSTER REPLICAS.
func (cc *ClusterCommands) clusterReplicas(s *transport.Session, args [][]byte) {
	master := cc.nodeArg(s, args[2], "Unknown node")
	if master == nil {
		return
	}
	m := cc.a.Node.Map()
	if m.MasterOf(master) != nil {
		s.Error("ERR The specified node is not a master")
		return
	}
	all := m.ReplicasOf(master.ID)
	s.Array(len(all))
	for _, n := range all {
		s.BulkString(cc.nodeText(m, n, s.TLS(), true))
	}
}
