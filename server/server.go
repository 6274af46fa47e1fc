package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/admin/rdbfile"
	"github.com/quorate/quorate/archive/keep"
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/follow"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/regions"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/security/ldap"
	"github.com/quorate/quorate/server/network"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// isolated is the environment variable that tells a server that it has its own container. The
// Dockerfile sets it and explains why.
const isolated = "QUORATE_ISOLATED"

// Run runs a server until ctx is done, and returns after it has handed over its leadership and shut
// down. stop must cancel ctx; SHUTDOWN calls it.
func Run(ctx context.Context, stop func(), in config.Invocation, stdin io.Reader) error {
	cfg, err := process.LoadConfig(in, stdin, config.Options{Version: version.Number, Check: admin.CheckLines(), Isolated: os.Getenv(isolated) != ""})
	if err != nil {
		return err
	}
	return process.Run(cfg, func(log hclog.Logger) error { return serve(ctx, stop, cfg, log) })
}

// server holds the components of a running server, roughly in the order of their creation.
type server struct {
	cfg   *config.Config
	log   hclog.Logger
	stop  func()      // Starts an orderly shutdown and returns immediately.
	place *node.Place // The data directory.

	agreed *admin.ClusterSettings
	start  *config.Settings // The settings at startup.
	sizes  sizing

	adm     *admin.Admin
	metrics *metrics.Metrics
	running *fsm.Running // The running scripts.
	table   *transport.Table
	users   *security.Users
	names   command.Names
	logins  *ldap.Logins

	secure    *network.TLS
	links     *network.Links
	listening *network.Listeners
	events    listener
	node      *node.Node
	removePid func()

	regions   *regions.Regions
	clients   *transport.Server
	admits    *admission
	wasMember bool // The node started as a cluster member, so its ACL users may be outdated.

	supervisor process.Supervisor
	pages      *admin.Pages // The HTTP server, or nil.

	archive      *keep.Keeper
	beginArchive func()

	done chan struct{}  // Closed once all clients are disconnected.
	wg   sync.WaitGroup // The listeners, and the goroutines that stop with done.
}

func serve(ctx context.Context, stop func(), cfg *config.Config, log hclog.Logger) error {
	place, err := chooseDataDir(ctx, cfg, log)
	if err != nil {
		return err
	}
	defer place.Close()
	s := &server{cfg: cfg, log: log, stop: stop, place: place, done: make(chan struct{}), admits: newAdmission()}
	if err := s.build(); err != nil {
		return err
	}
	defer s.removePid()
	s.wg.Go(func() { s.sizes.watch(s.done, log) })
	err = s.run(ctx)
	err = errors.Join(err, s.close())
	if s.removed() {
		return errors.Join(errRemoved{}, err)
	}
	return err
}

// build creates the components in dependency order: commands and metrics, the node (files, Raft
// groups and peer port), and the client server.
func (s *server) build() (err error) {
	if err := process.Prepare(s.cfg, ownDescriptors(s.cfg.Current()), s.log); err != nil {
		return err
	}
	if s.agreed, err = clusterSettings(s.cfg, s.log); err != nil {
		return err
	}
	s.start = s.cfg.Current()
	s.sizes.cfg = s.cfg
	s.sizes.limitProcess()
	if err := s.buildCommands(); err != nil {
		return err
	}
	if err := s.buildNode(); err != nil {
		return err
	}
	s.buildClients()
	s.followConfiguration()
	return nil
}

// buildCommands creates the command table, the ACL users and the metrics.
func (s *server) buildCommands() (err error) {
	adm := &admin.Admin{Config: s.cfg, Settings: s.agreed, Version: version.Number, Commit: version.Commit(), Started: time.Now(), RunID: process.RunID(), Stop: s.stop, Warn: s.log.Warn,
		Supervised: process.SupervisedBy(s.start, hclog.NewNullLogger()).Name()}
	adm.RDB = &rdbfile.Keeper{Config: s.cfg, Started: adm.Started, Warn: adm.Warn, Notice: &rdbfile.Notice{Warn: adm.Warn}}
	s.adm = adm
	s.metrics = metrics.New(adm.GroupFigures, func() metrics.ServerFigures { return adm.ServerFigures(s.clients) })
	s.metrics.Build(version.Number, version.Commit(), s.cfg.Current().RedisVersion)
	adm.Counters = admin.NewCounters(s.metrics, s.cfg)
	s.running = &fsm.Running{}
	s.table = transport.NewTable(adm.Commands()...)
	s.users = security.NewUsers(transport.SecurityCommands(s.table))
	adm.Users = s.users
	if s.names, err = admin.CommandNames(s.table, s.start.RenamedCommands); err != nil {
		return err
	}
	s.table.Rename(s.names)
	s.logins = ldap.NewLogins(s.users, s.start, s.log.Warn)
	return admin.LoadUsers(s.users, s.start)
}

// buildNode binds the client ports, and opens the node's files and peer port.
func (s *server) buildNode() error {
	cfg, log, adm := s.cfg, s.log, s.adm
	opts, err := nodeOptions(cfg, &s.sizes, s.metrics, s.running, s.users.Commands, s.names, adm.RDB.NotSaved, log)
	if err != nil {
		return err
	}
	reportLatency(&opts, adm)
	if s.secure, err = network.OpenTLS(cfg, log); err != nil {
		return err
	}
	adm.TLS = s.secure.Figures
	if s.links, err = network.ProtectLinks(cfg, &opts, log); err != nil {
		return err
	}
	// The client port is taken before the node starts, so that a second process
	// on it fails before it opens the log.
	if s.listening, err = network.OpenListeners(s.start, s.secure, log); err != nil {
		return err
	}
	opts.CallMissed, opts.Independent = callMissed(cfg, s.secure), adm.Replication().Independent
	adm.AOF = appendOnlyKeeper(cfg, func(w io.Writer, begin func(group uint32), all func()) error {
		file := rdbfile.Kind(cfg.Current(), adm.RDB.Notice)
		file.AOFBase = true
		return s.node.Files.Dump(w, file, func(m node.LogPosition) {
			begin(m.Group)
		}, all)
	}, appendOnlyReady(func() *node.Files { return &s.node.Files }, log), log)
	s.events.aof = adm.AOF
	agreed := &admin.ClusterUsers{Users: s.users, Path: filepath.Join(opts.Dir, "users.json"), Warn: log.Warn}
	if err := agreed.Restore(); err != nil {
		s.listening.Close()
		return err
	}
	admin.WarnPassword(s.users, s.start, log.Warn)
	if s.start.ClusterSettingsIgnored {
		log.Warn("ignoring the value of quorate-cluster-settings, which is read-only: remove it from the configuration")
	}
	s.events.asleep = s.asleep
	s.events.feedsModules = func() bool { return cfg.Current().ReplicaModules != "none" }
	s.events.attach(&opts, agreed)
	opts.Lock = s.place.Lock
	if s.node, err = node.Open(opts); err != nil {
		s.listening.Close()
		return err
	}
	s.wasMember = s.node.Settings.OfCluster() // Read this before a new node forms a cluster.
	process.Milestone(log, "starting", "version", version.Release(), "pid", os.Getpid(), "config", cmp.Or(cfg.File(), "none"))
	s.removePid = process.WritePid(s.start, log) // Only now does it own the port and the data.
	adm.Node, adm.RDB.Node = s.node, s.node
	return nil
}

// buildClients creates the client server, which does not accept connections yet.
func (s *server) buildClients() {
	cfg, log, adm, n := s.cfg, s.log, s.adm, s.node
	adm.Busy = busyWith(s.running, cfg)
	s.regions = regions.New(regions.Options{Server: region{n, cfg, adm.RDB.Notice}, Config: cfg, TLS: s.secure.ToRegion, Deliver: s.deliver,
		Clients: regionClients{s}, CaptureHead: s.captureHead, Serves: n.Router.CheckServes, Logger: log.Named("regions")})
	adm.Regions = s.regions
	s.clients = transport.New(s.clientOptions())
	clients := s.clients
	n.ServeStreams(clients.ServeOperator)
	n.Forwarder.FinishWritesWith(clients.FinishWrites)
	n.WhenClustered(func() { clients.NumberFrom(n.Forwarder.FirstClient()) })
	adm.ACL().FollowUsers(clients)
	if !n.Router.Cluster() {
		adm.RequestJoin = func(addr string) (string, error) {
			place, err := requestJoin(context.Background(), addr, cfg, n, s.secure)
			return place.Cluster, err
		}
		adm.Follower = follow.New(followOptions(cfg, n, clients, s.secure, s.names, adm.RunID, log))
	}
}

// followConfiguration registers the components' CONFIG SET hooks, and then starts applying the
// cluster-wide settings.
func (s *server) followConfiguration() {
	cfg, n := s.cfg, s.node
	s.links.Follow(n)
	replicateEncodingLimits(cfg, n)
	syncAsConfigured(cfg, n)
	keepFree(cfg, n)
	evictOnLimitChange(cfg, n)
	warnOfMaxMemory(cfg, s.node, s.adm.UsedMemory, s.log)
	probeReplicasOnChange(cfg, n)
	network.RenameNode(cfg, n)
	s.logins.Follow(cfg, s.clients.ReviewUsers)
	s.archive, s.adm.Archive, s.beginArchive = archiveKeeper(cfg, n, s.log)
	s.events.toRegions = s.regions.Publish
	s.events.listen(s.clients, cfg)
	followSettings(n, s.agreed)
}

// run serves clients until ctx is done. It returns an error if startup fails.
func (s *server) run(ctx context.Context) error {
	cfg, log, adm, clients, n := s.cfg, s.log, s.adm, s.clients, s.node
	// These goroutines are owned by the server. They stop when s.done is closed; close waits.
	s.wg.Go(func() { adm.Sample(clients, s.done) })
	if host := simulated.At(s.start.DataPath()); host != nil {
		host.Started(n) // It omits the tasks that belong to the whole process.
	} else {
		s.wg.Go(func() { process.ReturnMemory(&n.Startup, s.done) })
		s.wg.Go(func() { process.ShareProcessors(s.done) })
		s.wg.Go(func() { store.LinkVectorSets(n, s.start.DataPath(), n.Startup.Loading, s.done) })
	}
	s.wg.Go(func() { adm.RDB.SavePoints(s.done) })
	s.wg.Go(func() { s.secure.Watch(s.done) })
	s.wg.Go(func() { adm.WatchNodes(clients, s.done) })
	s.wg.Go(func() { adm.Cluster().KeepNodesFile(s.done) })
	s.wg.Go(s.stopWhenRemoved)
	readyToServe := make(chan struct{})
	s.supervisor = process.SupervisedBy(s.start, log)
	s.wg.Go(func() { s.supervisor.AwaitReady(readyToServe, s.done) }) // Also ends once it has notified.
	var err error
	s.pages, err = network.ServePages(&s.wg, cfg, adm, s.metrics, s.users, s.secure.ToPages, log)
	n.Startup.AwaitClients(ctx)
	if adm.Replication().Decides() {
		clients.Hold()
	}
	// Register the remaining CONFIG SET hooks before the first command can arrive.
	network.MoveListeners(cfg, s.listening, n.Router.Clustered)
	beginAppendOnly := keepAppendOnly(cfg, adm, log)
	s.beginArchive()
	s.listening.BeginOperator(clients, &s.wg)
	s.awaitUsers(ctx)
	s.listening.Begin(clients, &s.wg)
	listeningSince := time.Now()
	ready := false // Whether clients may have been served, even if shutdown follows immediately.
	if err == nil {
		ready, err = n.Opened(ctx)
	}
	if ready = ready && err == nil && n.Ready(ctx); ready {
		adm.Replication().Decide(ctx, listeningSince.Add(node.CallsCome))
		clients.Release()
		err = beginAppendOnly()
	}
	if ready && err == nil {
		adm.RDB.Served()
		adm.RDB.ReportFound()
		adm.Replication().MasterKnown()
		s.regions.Begin()
		reportDurability(cfg, votersOf(n), log)
		fields := []any{"version", version.Release(), "port", s.start.Port, "mode", mode(s.start), "node", n.ID(), "pid", os.Getpid()}
		if port := s.start.TLS.Port; port != 0 {
			fields = append(fields, "tls-port", port)
		}
		process.Milestone(log, "Ready to accept connections", fields...)
		close(readyToServe)
		<-ctx.Done()
		process.Milestone(log, "stopping: handing leadership over")
	}
	return err
}

// Shutdown has separate limits, so that a slow handover leaves clients time to finish commands.
const (
	drainTimeout = retry.ShutdownTime
	replyTimeout = time.Second // After drainTimeout, for the errors of commands that have timed out.
)

// close shuts the server down in this order:
//
//  1. Notify the service manager, and any new server that wants this data directory.
//  2. With quorate-send-moving, redirect the clients that asked for maintenance notifications. Then fail
//     /health, and transfer leadership. The clients are still connected, so they get redirects instead
//     of a closed port.
//  3. Close each client session after its last reply.
//  4. Complete the log archive and the append-only files. Abandon any running RDB save, which lacks
//     the last writes, and write the final RDB file.
//  5. Stop replicating an external primary, answer what other nodes have forwarded, and close the node,
//     which all earlier steps need.
func (s *server) close() error {
	log, adm, clients, n := s.log, s.adm, s.clients, s.node
	s.supervisor.Stopping()
	if err := s.place.Leaves(); err != nil {
		log.Warn("cannot mark the data directory for the next server while this one shuts down", "error", err)
	}
	defer s.limitScripts().Stop()
	s.handOver()
	drain, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	liftLimit := n.Forwarder.LimitRetries(drain)
	regionsClosed := make(chan struct{})
	context.AfterFunc(drain, func() { // Clients may wait for a region that does not answer.
		s.regions.Close()
		close(regionsClosed)
	})
	replies, cancelReplies := context.WithTimeout(context.Background(), drainTimeout+replyTimeout)
	defer cancelReplies()
	if err := clients.Close(replies); err != nil {
		log.Warn("client connections were closed at the time limit: their last replies may be lost", "reason", err)
	}
	cancel()
	<-regionsClosed
	liftLimit() // the final RDB file may need to wait for an election
	var err error
	if s.pages != nil {
		err = s.pages.Close()
	}
	flush, cancelFlush := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancelFlush()
	s.archive.Close(flush) // after the clients, so that the last write is restorable
	close(s.done)
	adm.RDB.Abandon()
	s.wg.Wait()
	adm.AOF.Stop()
	if err := s.supervisor.WhileAdvancing(adm.RDB.Progress().Keys.Load, adm.RDB.SaveAtEnd); err != nil {
		log.Warn("cannot write the RDB file at shutdown; the data is in the Raft log", "error", err)
	}
	if adm.Follower != nil {
		adm.Follower.Close()
	}
	n.Forwarder.Drain()
	err = errors.Join(err, n.Close())
	process.Milestone(log, "stopped")
	return err
}

// limitScripts kills the scripts outside the log when the returned timer fires. They get as much time as
// other commands, unless one of them is already causing -BUSY.
func (s *server) limitScripts() *time.Timer {
	limit := drainTimeout
	if busyWith(s.running, s.cfg)() != "" {
		limit = 0
	}
	return time.AfterFunc(limit, func() { s.running.EndAll(nil) })
}

// handOver moves clients and primaries to other nodes, if there are any.
func (s *server) handOver() {
	clients, n := s.clients, s.node
	leave, cancel := context.WithTimeout(context.Background(), n.Leadership.HandOverTime())
	defer cancel()
	if to, ok := n.Leadership.Elsewhere(); ok && s.cfg.Current().SendMoving {
		moving, cancel := context.WithTimeout(leave, time.Second)
		clients.SendAway(moving, to, 50*time.Millisecond)
		cancel()
	}
	if n.Leadership.HandOver(leave) {
		// A connection that closes on a command leaves its outcome unknown.
		moving, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
		clients.Quiet(moving, 50*time.Millisecond)
		cancel()
	}
}

func mode(s *config.Settings) string {
	if s.ClusterEnabled {
		return "cluster"
	}
	return "standalone"
}
