package server

import (
	"io"
	"net"
	"strings"
	"time"

	"github.com/quorate/quorate/admin/rdbfile"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// This file supplies what package transport needs to serve Redis clients: routing, buffer limits,
// RDB streams and the node's status. That package is below node and admin in the import order, so
// it reaches them through the callbacks and adapters here. transport.Options documents them. A
// Group executes commands, usually on one shard.

// clientOptions connects the client-facing transport server to the other components.
func (s *server) clientOptions() transport.Options {
	cfg, adm, n := s.cfg, s.adm, s.node
	return transport.Options{
		Router: s.router(), Replica: replicas(n, cfg), Parts: parts{n, cfg}, StandbyParts: parts{n, cfg}.standby,
		Others: others(n), Delivery: s.delivery(),
		Table: s.table, Users: s.users, Directory: s.logins, Databases: s.start.DatabaseCount(), Version: cfg.Current().RedisVersion,
		Limits:   clientLimits(&s.sizes),
		Observer: adm.Counters.Observer(), Slow: adm.Slow(), Sizes: adm.Large(), Busy: adm.Busy, Logger: s.log.Named("clients"),
		Answered: func(ops []fsm.Op, took time.Duration) {
			adm.Counters.CountByShard(n.Map(), n.Router.Cluster(), ops, took)
		},
		BusyShard: s.busyShard, PartlyBusy: s.partlyBusy, Routes: s.routes,
		LazySync: func() bool { return cfg.Current().LazySync() },
		NotSaved: adm.RDB.NotSaved, Flushed: adm.RDB.Flushed, MigrateSlot: adm.Cluster().MigrateSlot, ClusterDown: adm.Cluster().ClusterDown,
		FirstID: n.Forwarder.FirstClient(), Spread: s.spread, SpreadShard: n.PubSub.SpreadShard, Hears: n.PubSub.HearsSlot, StillHears: n.PubSub.StillHears, Reader: n.Reads.NoteReader,
		Writes:       n.Forwarder,
		InRegions:    func() bool { return s.regions.Sessions() != nil },
		SharesWrites: func() bool { return s.regions.SharesWrites() },
		AnswerRegion: func(request []byte) []byte { return s.regions.AnswerNode(request) },
		CrossSlot:    func() bool { return cfg.Current().CrossSlot != "no" },
		CrossGroups:  crossGroups(n, cfg),
		Maintenance:  func() bool { return n.Forwarder.Group() != nil },
		Role:         adm.Replication().Role, SaysReplica: adm.Replication().IsReplica, Master: adm.Replication().Master, ReplID: adm.RunID,
		OperatorTerms: n.OperatorTerms, OperatorAt: operatorAt(n), OperatorReady: s.admits.confirm,
		Applied: n.Replication.Applied, Loading: loading(n), Source: source{n, cfg, adm.RDB.Notice}, FileForm: func() (rdb.Form, bool) { return rdbfile.Form(cfg.Current()) }, TargetTLS: s.secure.ToServers,
		Joining:        func() bool { return joining(n) },
		ReplicaModules: func() []string { return strings.Split(cfg.Current().ReplicaModules, ",") },
		Admit:          admit(n, func() { adm.ShareOwn(s.clients) }),
		Missed:         func(host string, port int) error { return adm.Replication().Missed(s.clients, host, port) },
	}
}

// joining reports whether a node has yet to adopt its cluster's feature level. The level takes
// effect shortly after the slot map arrives, once the node has stored it.
func joining(n *node.Node) bool {
	m := n.Map()
	return n.Router.Clustered() && (m.Cluster == "" || n.Level() < m.Level)
}

// router returns the router that maps slots to shards for client sessions.
func (s *server) router() *router {
	if s.node.Router.Cluster() {
		return &router{n: s.node}
	}
	return &router{s.node, s.regions}
}

// routes implements transport.Options.Routes.
func (s *server) routes() bool {
	return s.node.Router.Cluster() || s.node.Replacement.Refusal() == "" && !s.asleep()
}

// crossGroups returns a function that provides the executor of cross-shard commands in cluster
// mode, or nil unless quorate-cross-slot is yes.
func crossGroups(n *node.Node, cfg *config.Config) func() transport.Group {
	return func() transport.Group {
		if cfg.Current().CrossSlot != "yes" {
			return nil
		}
		return n.Forwarder.CrossGroups()
	}
}

// clientLimits returns the client limits, and updates them when the listed directives or the memory
// limit change.
func clientLimits(sizes *sizing) *transport.Limits {
	l := transport.NewLimits()
	set := func(s *config.Settings, capacity int64) {
		limitBuffers(l, s, capacity)
		l.MaxClients.Store(s.MaxClients)
		l.ProtoMaxBulkLen.Store(s.ProtoMaxBulkLen)
		l.IdleTimeout.Store(s.Timeout)
		l.TCPKeepAlive.Store(s.TCPKeepAlive)
		l.ProtectedMode.Store(s.ProtectedMode)
		l.OnceTTL.Store(1000 * s.OnceTTL)
		l.OnceMemory.Store(s.OnceMemory)
		normal := s.ClientOutputBufferLimit[0]
		l.OutputHard.Store(normal.Hard)
		l.OutputSoft.Store(normal.Soft)
		l.OutputSoftSecs.Store(normal.SoftSeconds)
		pubsub := s.ClientOutputBufferLimit[config.OutputPubSub]
		replica := s.ClientOutputBufferLimit[config.OutputReplica]
		l.ReplicaHard.Store(replica.Hard)
		l.ReplicaSoft.Store(replica.Soft)
		l.ReplicaSoftSecs.Store(replica.SoftSeconds)
		l.ReplicaPing.Store(s.ReplPingReplicaPeriod)
		l.PubSubHard.Store(pubsub.Hard)
		l.PubSubSoft.Store(pubsub.Soft)
		l.PubSubSoftSecs.Store(pubsub.SoftSeconds)
	}
	sizes.follow(set, "maxclients", "proto-max-bulk-len", "client-query-buffer-limit", "timeout",
		"tcp-keepalive", "protected-mode", "client-output-buffer-limit", "repl-ping-replica-period",
		"quorate-once-ttl", "quorate-once-memory", "maxmemory", "maxmemory-clients")
	return l
}

// limitBuffers divides the process's capacity among the buffers of clients.
func limitBuffers(l *transport.Limits, s *config.Settings, capacity int64) {
	defaults, eighth := transport.NewLimits(), max(capacity/8, 8<<20)
	l.QueryBuffer.Store(s.ClientQueryBufferLimit)
	l.TotalInput.Store(4 * eighth)
	l.ClientMemory.Store(s.ClientMemory())
	// Clients that do not read may hold an eighth of the memory as input, and a quarter as replies.
	l.QueuedInput.Store(min(max(s.ClientQueryBufferLimit, defaults.QueuedInput.Load()), eighth))
	l.ReplyBuffers.Store(2 * eighth)
	l.TotalOutput.Store(max(defaults.TotalOutput.Load(), 2*eighth))
	// Large requests together get less than one may take, so the largest run one at a time. The
	// same holds for replies.
	l.LargeRequests.Store(min(defaults.LargeRequests.Load(), eighth/2))
	l.LargeReplies.Store(min(knob.LargeReplies.Of64(eighth/2), eighth/2))
}

// busyWith returns the error that clients get while a script runs for too long.
func busyWith(running *fsm.Running, cfg *config.Config) func() string {
	return func() string {
		if !running.Any() {
			return ""
		}
		return running.Busy(monotonic.Now()/1e6, max(cfg.Current().LuaTimeLimit, 1))
	}
}

// busyShard implements transport.Options.BusyShard.
func (s *server) busyShard(shard transport.Group) bool {
	g, ok := shard.(*store.Group)
	return ok && g.Serving() != 0 && g.RunsOldestScript() && !s.regions.ForwardsWrites()
}

// partlyBusy implements transport.Options.PartlyBusy.
func (s *server) partlyBusy() bool { return len(s.node.Map().Groups) > 1 || s.regions.ForwardsWrites() }

// admit returns the handler for join requests, which other nodes send to the client port. It calls
// shareOwn when a standalone node admits its first peer.
func admit(n *node.Node, shareOwn func()) func(transport.JoinRequest) (int, string, error) {
	return func(who transport.JoinRequest) (int, string, error) {
		alone := !n.Router.Clustered()
		port, cluster, err := n.Bootstrap.Admit(node.JoinRequest{ID: who.ID, Level: rules.Level(who.Level), Witness: who.Witness})
		if alone && err == nil {
			shareOwn()
		}
		return port, cluster, err
	}
}

// loading returns a function that reports whether commands for a slot must get -LOADING. A negative
// slot stands for the whole node.
func loading(n *node.Node) func(slot int) bool {
	return func(slot int) bool {
		if slot < 0 {
			return !n.Forwarder.Admits(n.Startup.Loading())
		}
		return n.Startup.LoadingSlot(slot) && !n.Forwarder.ServedElsewhere()
	}
}

// source provides a node's RDB streams to replication and backup clients.
type source struct {
	n      *node.Node
	cfg    *config.Config
	notice *rdbfile.Notice
}

func (s source) Follow(file fsm.File, begin func(transport.Group)) (io.ReadCloser, int64, error) {
	kind := rdbfile.Kind(s.cfg.Current(), s.notice)
	file.Uncompressed, file.NoChecksum = kind.Uncompressed, kind.NoChecksum
	if file.Notice == nil {
		file.Form, file.Notice = kind.Form, kind.Notice
	}
	return s.n.Files.Follow(file, func(g *store.Group) { begin(g) })
}

func (s source) Backup(slot int) (io.ReadCloser, int64, string, error) {
	return s.BackupAs(slot, fsm.File{OwnLayouts: true})
}

// BackupAs is Backup with the client's options.
func (s source) BackupAs(slot int, file fsm.File) (io.ReadCloser, int64, string, error) {
	kind := rdbfile.Kind(s.cfg.Current(), s.notice)
	file.Form, file.Notice = kind.Form, kind.Notice
	return s.n.Files.Backup(slot, file)
}

// replicas returns a function that selects the replica for READONLY clients. Its reads are
// linearizable only if the configuration requires it.
func replicas(n *node.Node, cfg *config.Config) func(slot int) transport.Group {
	return func(slot int) transport.Group {
		if cfg.Current().ReplicaReads != "linearizable" {
			n.Reads.ReadsReplica(slot)
			if g := n.Router.Local(slot); g != nil && !g.Startup.Synced() {
				return nil
			}
			return (&router{n: n}).Local(slot)
		}
		if f := n.Reads.FollowerReplica(slot); f != nil {
			return f
		}
		return nil
	}
}

// operatorAt returns the function that tunnels an operator's connection to another node. It returns
// nil in plain mode, where no tunnel is needed.
func operatorAt(n *node.Node) func(name string) (net.Conn, error) {
	if !n.Router.Cluster() {
		return nil
	}
	return n.OpenStream
}

// others gives sessions access to the other nodes of a plain-mode server, including nodes that join
// later. It returns nil in cluster mode.
func others(n *node.Node) transport.Others {
	if n.Router.Cluster() {
		return nil
	}
	return n.Forwarder.Servers()
}
