package admin

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/follow"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// Replication is what clients see of primaries and replicas: REPLICAOF, ROLE, FAILOVER, INFO replication.
type Replication struct {
	a *Admin
}

// replicationCommands are the commands of Redis's own replication, whose place Raft takes between nodes. A server
// outside may follow, and one in plain mode may follow another server: see replication_follow.go.
func (rp *Replication) replicationCommands() []*transport.Command {
	const flags = command.Admin | command.NoScript
	cmd := func(name string, arity int, f command.Flags, since, complexity, syntax, summary string, run func(*transport.Session, [][]byte)) *transport.Command {
		return &transport.Command{Run: run, Spec: command.Spec{Name: name, Arity: arity, Flags: f, Group: "server", Since: since,
			Complexity: complexity, Syntax: syntax, Summary: summary}}
	}
	role := cmd("ROLE", 1, command.NoScript|command.Loading|command.Stale|command.Fast, "2.8.12", "O(1)", "", "Returns the role of this node.", rp.role)
	role.ACL = command.Admins | command.Dangerous
	role.Differs = "The reply is `slave` on every node of a plain server except the primary, " +
		"even if `INFO` reports `master`. Some client libraries check `ROLE` before they " +
		"read."
	differing := func(c *transport.Command, differences string) *transport.Command {
		c.Differs = differences
		return c
	}
	const hosts = "<host port | NO ONE>"
	replicaOf := func(name, since string) *transport.Command {
		c := cmd(name, 3, flags|command.Stale|command.NoAsyncLoading, since, "O(1)", hosts, "Makes this server a replica of another server, or stops replication.", rp.a.inTerm(rp.replicaof))
		c.Spec.Also = 4 // NO ONE FORCE
		return c
	}
	slaveOf := replicaOf("SLAVEOF", "1.0.0")
	slaveOf.Deprecated, slaveOf.ReplacedBy = "5.0.0", "`REPLICAOF`"
	replConf := cmd("REPLCONF", -1, flags|command.Loading|command.Stale|command.AllowBusy, "3.0.0", "O(1)", "", "Configures a replica's replication connection.", transport.ReplConf)
	replConf.Internal = true
	return []*transport.Command{
		role,
		differing(replicaOf("REPLICAOF", "5.0.0"), "If the target is a Quorate server, this node joins it. After that, "+
			"`REPLICAOF NO ONE` makes this node the primary and the former primary its "+
			"replica. Use `NO ONE FORCE` if the primary is permanently lost.\n"+
			"While the server replicates from Redis, it rejects writes regardless of "+
			"`replica-read-only`. It also rejects a replicated value or transaction larger "+
			"than 100 MB. The connection times out after 60 s.\n"+
			"Replication has been tested with Redis 2.8.24, 3.2.13, 4.0.14, 5.0.14, 6.0.20, "+
			"6.2.16, 7.0.15, 7.2.6, 7.4.1 and 8.0.6, and with Valkey 8.0.1 and 9.1.2."),
		differing(slaveOf, "The notes on `REPLICAOF` also apply here."),
		differing(cmd("PSYNC", -3, flags|command.NoAsyncLoading|command.NoMulti, "2.8.0", "", "replicationid offset", "Sends the data set to a replica, followed by the replication stream.", transport.PSync),
			"A successful reply is always `+FULLRESYNC`, and is sent when the RDB file is "+
				"complete. Until then, the server sends a newline every second.\n"+
				"In a cluster, a node that is not the primary of any shard replies "+
				"`-NOMASTERLINK`. So does any node with data that the replica "+
				"[cannot receive](install.md#what-a-redis-replica-can-receive). "+
				"The replica then keeps its data and retries.\n"+
				"In plain mode, the stream interleaves all shards, and the node needs a replica of "+
				"each. In a cluster, it has the shards for which this node is the primary. A "+
				"replica must resynchronize when that set of shards changes, when slots move, or when "+
				"a "+
				"shard is restored from a snapshot. With several shards, it must also "+
				"resynchronize after commands such as `FLUSHALL` and `FUNCTION LOAD`.\n"+
				"In plain mode, a `PUBLISH` that a client sends to this node enters the stream "+
				"outside the `MULTI` of its transaction. In a cluster, it does not enter the "+
				"stream.\n"+
				"Stream commands newer than Redis 7.0 are sent as the equivalent `XACK`, `XCLAIM`, "+
				"`XDEL` and `XTRIM` commands, without the streams' information about producers.\n"+
				"The result of `STOREDIST` is sent as `DEL` and `ZADD`, because the replica might "+
				"compute a distance that differs in the last bit.\n"+
				"An expired key is sent as `DEL`, never as `UNLINK`, when a log entry deletes it. "+
				"A read that finds an expired key triggers such an entry."),
		cmd("SYNC", 1, flags|command.NoAsyncLoading|command.NoMulti, "1.0.0", "", "", "Sends the data set to a replica, followed by the replication stream.", transport.Sync),
		differing(replConf,
			"`ip-address` is accepted but not displayed.\n"+
				"`quorate-slot N` is specific to Quorate. A subsequent `SYNC` sends only the shard "+
				"that has slot N, or replies `-MOVED`. The file has the shard's number, term and "+
				"log index in an auxiliary field, and no command stream follows it.\n"+
				"With `capa quorate-newlines`, the server also sends newlines while it prepares "+
				"that file. `quorate backup` uses both options."),
		differing(cmd("FAILOVER", -1, flags|command.Stale, "6.2.0", "O(1)", "[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]", "Hands the primary role over to another node.", rp.a.whenFormed(rp.a.inTerm(rp.failover))),
			"`FORCE` has no effect, because a node that is missing writes never takes "+
				"over. You can send the command to any node of the server."),
	}
}

// role implements ROLE.
func (rp *Replication) role(s *transport.Session, _ [][]byte) {
	if at := rp.following(); at != nil {
		rp.slaveRole(s, at)
		return
	}
	if up, ok := rp.a.Node.Replication.Upstream(); ok {
		writeSlaveRole(s, up, rp.ownOffset(s.Server(), up))
		return
	}
	if up, at, ok := rp.a.Node.PubSub.ShardUpstream(); ok {
		writeSlaveRole(s, up, int64(at))
		return
	}
	if leads, several := rp.a.Node.Replication.Leads(); several && !leads && rp.a.OneServer() {
		// No primary is known. Otherwise, the embedded Sentinel would have replied (see WrapRole).
		writeSlaveRole(s, node.Upstream{}, int64(rp.a.Node.Replication.Applied()))
		return
	}
	s.Array(3)
	s.BulkString("master")
	offset, all, _ := rp.replicas(s.Server())
	s.Int(offset)
	online := slices.DeleteFunc(all, func(r transport.Replica) bool { return !r.Online })
	s.Array(len(online))
	for _, r := range online {
		s.Array(3)
		s.BulkString(r.IP)
		s.BulkString(strconv.Itoa(r.Port))
		s.BulkString(strconv.FormatInt(r.Offset, 10))
	}
}

// IsReplica reports whether this server says that it is a replica.
func (rp *Replication) IsReplica() bool {
	if rp.a.Node == nil {
		return false
	}
	_, plain := rp.a.Node.Replication.Upstream()
	return plain || rp.following() != nil || rp.a.Node.PubSub.InShard()
}

func writeSlaveRole(s *transport.Session, up node.Upstream, offset int64) {
	host, port := upstreamAddr(up)
	s.Array(5)
	s.BulkString("slave")
	s.BulkString(host)
	s.Int(int64(port))
	s.BulkString(linkState(up))
	s.Int(offset)
}

// linkState is how a replica stands with its primary, in the words of ROLE.
func linkState(up node.Upstream) string {
	switch {
	case up.Up:
		return string(follow.Connected)
	case up.Syncing:
		return string(follow.Syncing)
	}
	return string(follow.Connect)
}

func upstreamAddr(up node.Upstream) (host string, port int) {
	if up.Primary == nil {
		return "", 0
	}
	return up.Primary.Host, up.Primary.Port
}

// replicas returns this server's offset as a master, and its replicas: those of its own kind that came by REPLICAOF, and those
// of Redis's kind.
//
// alone says that this server acknowledges writes without them.
func (rp *Replication) replicas(s *transport.Server) (offset int64, all []transport.Replica, alone bool) {
	own := rp.a.Node.Replication.Replicas()
	alone = len(own) > 0 && !slices.ContainsFunc(own, func(r node.Replica) bool { return r.Votes })
	for _, r := range own {
		all = append(all, transport.Replica{IP: r.Node.Host, Port: r.Node.Port, Online: true, Offset: int64(r.Behind), Lag: int64(r.Lag.Seconds())})
	}
	r := s.Replication()
	for i := range all {
		all[i].Offset = max(r.Offset-all[i].Offset, 0)
	}
	at, shard := rp.shardReplicas()
	return max(r.Offset, at), slices.Concat(all, shard, r.Replicas), alone
}

// shardReplicas returns the replicas of this node in cluster mode, and its own place in the log. 0: there are none.
func (rp *Replication) shardReplicas() (at int64, all []transport.Replica) {
	if !rp.a.Node.Router.Cluster() {
		return 0, nil
	}
	m, self := rp.a.Node.Map(), rp.a.Node.ID()
	group, replicas := m.HomeOf(self), m.ReplicasOf(self)
	if group == nil || len(replicas) == 0 {
		return 0, nil
	}
	asked := []node.Position{{Node: self, Group: group.ID}}
	for _, r := range replicas {
		asked = append(asked, node.Position{Node: r.ID, Group: group.ID})
	}
	found := rp.a.Node.Status.Positions(m, asked)
	lags, stored := rp.a.Node.Replication.Lags(), map[string]uint64{}
	for id, g := range rp.a.Node.Groups() {
		// A replica that is busy with another shard may not answer, but it is not behind in this
		// one.
		for replica, index := range g.AdvancingFollowers() {
			if id == group.ID {
				stored[replica] = index
			} else if stored[replica] == 0 {
				stored[replica] = found[asked[0]]
			}
		}
	}
	for i, r := range replicas {
		if offset := cmp.Or(found[asked[i+1]], stored[r.ID]); offset > 0 {
			all = append(all, transport.Replica{IP: r.Host, Port: r.Port, Online: true, Offset: int64(offset), Lag: int64(lags[r.ID].Seconds())})
		}
	}
	return int64(found[asked[0]]), all
}

// upstream is what a replica has last heard of its primary's offsets.
type upstream struct {
	known atomic.Bool // see MasterKnown
	empty atomic.Bool // the server began to follow without data of its own; see unjoined

	mu    sync.Mutex
	at    transport.Offset // guarded by mu
	noted *string          // see noteMaster; guarded by mu
}

// heard returns the primary's offset, the last one that is known if it can't be reached.
func (rp *Replication) heard(s *transport.Server, up node.Upstream) transport.Offset {
	var now transport.Offset
	ok := false
	if up.Up {
		now, ok = s.OffsetOf(up.Primary.ID)
	}
	rp.a.upstream.mu.Lock()
	defer rp.a.upstream.mu.Unlock()
	if ok {
		rp.a.upstream.at = now
	}
	return rp.a.upstream.at
}

// ownOffset returns how far this replica is, as its primary counts.
func (rp *Replication) ownOffset(s *transport.Server, up node.Upstream) int64 {
	return rp.heard(s, up).On(rp.a.Node.Replication.Applied())
}

// Master returns the address of the master of this server, "" if it has none. It is called under the group's lock.
func (rp *Replication) Master() string {
	if at := rp.following(); at != nil {
		return net.JoinHostPort(at.Host, strconv.Itoa(at.Port))
	}
	if primary := rp.a.Node.Replication.Primary(); primary != nil {
		return primary.Addr()
	}
	return ""
}

// MasterKnown says that this server has begun to follow whom the configuration names, if it does: from then on the
// configuration shows whom it follows.
func (rp *Replication) MasterKnown() { rp.a.upstream.known.Store(true) }

// noteMaster has CONFIG GET and REWRITE show whose replica this server is, as in Redis.
func (rp *Replication) noteMaster() {
	if !rp.a.upstream.known.Load() || rp.a.Node.Router.Cluster() || rp.a.Node.Startup.Loading() || rp.a.Node.Router.Clustered() && rp.a.Node.Map().Cluster == "" {
		return
	}
	now := rp.Master()
	rp.a.upstream.mu.Lock()
	defer rp.a.upstream.mu.Unlock()
	if rp.a.upstream.noted != nil && now == *rp.a.upstream.noted {
		return
	}
	rp.a.upstream.noted = &now
	host, port, err := net.SplitHostPort(now)
	if err != nil { // nobody
		rp.a.Config.Follows("")
		return
	}
	if name, same, _ := strings.Cut(rp.a.Config.Current().ReplicaOf, " "); same != port || !follow.SameHost(name, host) {
		rp.a.Config.Follows(host + " " + port)
	}
}

// Role returns what this server is to its clients.
func (rp *Replication) Role() transport.Role {
	n := rp.a.Node
	if n == nil || n.Router.Cluster() {
		return 0
	}
	if at := rp.following(); at != nil {
		st := transport.IsReplica | transport.RefusesWrites
		if rp.unjoined(at) {
			return st | transport.MasterDown | transport.Unjoined
		}
		if !rp.a.Config.Current().ReplicaServeStale && rp.a.Follower != nil && rp.a.Follower.Status().State != follow.Connected {
			st |= transport.MasterDown
		}
		return st
	}
	if !n.Replication.IsReplica() {
		if !rp.a.demotion.master.Load() && n.Leadership.PlainLeader() == n.ID() {
			rp.a.demotion.master.Store(true) // now, for this client: it may lead for less time than demoted looks again
		}
		return 0
	}
	s, st := rp.a.Config.Current(), transport.IsReplica|rp.a.demotion.role()
	if s.ReplicaReadOnly {
		st |= transport.RefusesWrites
	}
	switch {
	case !n.Replication.Cut():
	case s.ReplicaServeStale:
		st |= transport.Cut
	default:
		st |= transport.MasterDown
	}
	return st
}
