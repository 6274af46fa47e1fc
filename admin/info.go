package admin

import (
	"context"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// infoCommand is INFO [section ...].
func (a *Admin) infoCommand() *transport.Command {
	return &transport.Command{Run: a.info, Spec: command.Spec{Name: "INFO", Arity: -1, Flags: command.Loading | command.Stale,
		ACL: command.Dangerous, Group: "server", Since: "1.0.0", Complexity: "O(1)", Syntax: "[section [section ...]]",
		Summary: "Returns information and statistics about the server.",
		Differs: "The fields for the number and duration of forks, defragmentation and the replication " +
			"backlog's use are 0, " +
			"as are `used_memory_lua` and `used_memory_vm_*`. `used_memory_scripts` and " +
			"`used_memory_functions` count only source text. The fields " +
			"`used_cpu_*_main_thread` are missing.\n" +
			"[Additional fields](#fields-of-info) describe the shards, the disk and the Go " +
			"runtime.\n" +
			"`INFO metrics` returns the contents of `/metrics` in the Prometheus text format. " +
			"`INFO search` describes the [search indexes](search.md#monitoring), and is part of `INFO everything`. " +
			"`INFO totals` returns values that are cheap enough to poll every second.\n" +
			"`rdb_last_load_keys_loaded` is the number of keys that a standalone node had after " +
			"loading its own snapshot and log, and `rdb_last_load_keys_expired` is the number " +
			"that had expired. Both are 0 in a cluster, and after the restart of a node of a " +
			"plain server with several nodes.\n" +
			"`loading_total_bytes` includes the log as well as the file.\n" +
			"`current_cow_size` is the amount of data that had to be copied because it was " +
			"about to change.\n" +
			"`aof_rewrite_in_progress` refers to the append-only files, or to the Raft log if " +
			"they are disabled.\n" +
			"On a primary that is also a replica of other shards, the `Replication` section " +
			"includes `master_host`, `master_link_status` and related fields. They describe " +
			"the node's worst link to another primary.\n" +
			"`master_repl_offset` counts log entries if no Redis-protocol replica is attached " +
			"and `appendonly` is off. Otherwise, it counts bytes of the replication stream. " +
			"Entries are counted only for the first shard in plain mode, and only if the " +
			"primary has replicas in cluster mode.",
		Tips: []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}}}
}

// section is one section of INFO. The fields of Redis 7.0.15 stand in its order and mean what they mean there; a figure of
// something that doesn't exist here, a fork for example, has the value that Redis shows while there is none. Those that only
// this server has follow, each with a comment: docs/commands.md shows it.
type section struct {
	name  string
	write func(a *Admin, s *transport.Session, f *fields)
	extra bool // only with "all", "everything" or by name
	named bool // only by name: it has another form, repeats others, or belongs to a module
}

var sections = []section{
	{name: "Server", write: infoServer},
	{name: "Clients", write: infoClients},
	{name: "Memory", write: infoMemory},
	{name: "Persistence", write: infoPersistence},
	{name: "Stats", write: infoStats},
	{name: "Replication", write: infoReplication},
	{name: "CPU", write: infoCPU},
	{name: "Modules", write: infoModules},
	{name: "Commandstats", write: infoCommandstats, extra: true},
	{name: "Errorstats", write: infoErrorstats},
	{name: "Latencystats", write: infoLatencystats, extra: true},
	{name: "Cluster", write: infoCluster},
	{name: "Keyspace", write: infoKeyspace},
	{name: "Quorate", write: infoQuorate},
	{name: "Search", write: infoSearch, named: true},
	{name: "Metrics", write: infoMetrics, named: true},
	{name: "Totals", write: infoTotals, named: true},
}

// fields collects the lines of a section.
type fields struct{ strings.Builder }

func (f *fields) add(name string, value any) {
	text, ok := value.(string)
	if !ok {
		fmt.Fprintf(f, "%s:%v\r\n", name, value)
		return
	}
	fmt.Fprintf(f, "%s:%s\r\n", name, oneLine.Replace(text))
}

// oneLine keeps a text that users have chosen, such as a path or a zone, from looking like a field of its own.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

func (a *Admin) info(s *transport.Session, args [][]byte) {
	want := map[string]bool{}
	all, usual := false, len(args) == 1
	for _, arg := range args[1:] {
		switch name := strings.ToLower(string(arg)); name {
		case "everything": // As in Redis, this adds the sections of modules.
			all, want["search"] = true, true
		case "all":
			all = true
		case "default":
			usual = true
		default:
			want[name] = true
		}
	}
	var out fields
	for _, sec := range sections {
		if (sec.named || !all && !(usual && !sec.extra)) && !want[strings.ToLower(sec.name)] {
			continue
		}
		if out.Len() > 0 {
			out.WriteString("\r\n")
		}
		fmt.Fprintf(&out, "# %s\r\n", sec.name)
		sec.write(a, s, &out)
	}
	s.Verbatim("txt", out.String())
}

// infoMetrics writes the figures of the page /metrics, which may be closed, or have a password. To Prometheus the heading is a comment.
func infoMetrics(a *Admin, _ *transport.Session, f *fields) {
	if err := a.Counters.m.WriteText(f); err != nil {
		fmt.Fprintf(f, "# incomplete: %s\n", oneLine.Replace(err.Error()))
	}
}

func infoServer(a *Admin, s *transport.Session, f *fields) {
	var u unix.Utsname
	_ = unix.Uname(&u) // on failure the fields stay empty
	up := time.Since(a.Started)
	f.add("redis_version", a.Config.Current().RedisVersion)
	f.add("redis_git_sha1", "00000000")
	f.add("redis_git_dirty", 0)
	f.add("redis_build_id", "0")
	f.add("redis_mode", a.mode())
	f.add("os", unix.ByteSliceToString(u.Sysname[:])+" "+unix.ByteSliceToString(u.Release[:])+" "+unix.ByteSliceToString(u.Machine[:]))
	f.add("arch_bits", 64)
	f.add("monotonic_clock", "go")
	f.add("multiplexing_api", "goroutines")
	f.add("atomicvar_api", "go")
	f.add("gcc_version", "0.0.0") // as of a Redis that another compiler has built
	f.add("process_id", os.Getpid())
	f.add("process_supervised", a.Supervised)
	f.add("run_id", a.RunID)
	f.add("tcp_port", a.Config.Current().ClientPort())
	f.add("server_time_usec", time.Now().UnixMicro())
	f.add("uptime_in_seconds", int64(up.Seconds()))
	f.add("uptime_in_days", int64(up.Hours()/24))
	f.add("hz", directive(a.Config, "hz"))
	f.add("configured_hz", directive(a.Config, "hz"))
	f.add("lru_clock", time.Now().Unix()&(1<<24-1))
	program, file := executable(), a.Config.File()
	if a.hidesPaths(s) {
		program, file = "", ""
	}
	f.add("executable", program)
	f.add("config_file", file)
	f.add("io_threads_active", 0)
	infoListeners(a.Config.Current(), f)
	if zone := a.Config.Current().Announce.Zone; zone != "" { // Redis 7.0 has no such line
		f.add("availability_zone", zone) // value of `availability-zone`, if set
	}
	f.add("go_version", runtime.Version()) // Go version that built the binary
	f.add("quorate_version", a.Version)    // Quorate release
	f.add("quorate_commit", a.Commit)      // commit from which the binary was built
}

// infoListeners says where clients can connect. The numbers are those of the kinds.
func infoListeners(s *config.Settings, f *fields) {
	at := ""
	for _, b := range s.Bind {
		at += ",bind=" + b
	}
	if s.Port != 0 {
		f.add("listener0", fmt.Sprintf("name=tcp%s,port=%d", at, s.Port)) // client addresses and port, in the format of Redis 7.2
	}
	if s.UnixSocket != "" {
		f.add("listener1", "name=unix,bind="+s.UnixSocket) // the same for `unixsocket`
	}
	if s.TLS.Port != 0 {
		f.add("listener2", fmt.Sprintf("name=tls%s,port=%d", at, s.TLS.Port)) // the same for `tls-port`
	}
}

func infoClients(a *Admin, s *transport.Session, f *fields) {
	st := s.Server().Stats()
	input, output := s.Server().LargestBuffers()
	f.add("connected_clients", st.Connected-len(s.Server().Replication().Replicas))
	f.add("cluster_connections", a.peerConnections())
	f.add("maxclients", a.Config.Current().MaxClients)
	f.add("client_recent_max_input_buffer", input)
	f.add("client_recent_max_output_buffer", output)
	f.add("blocked_clients", st.Blocked+st.Paused)
	f.add("tracking_clients", st.Tracking.Clients)
	f.add("clients_in_timeout_table", st.Timed)
	var waited, untilGone int
	watches := fsm.WatchFigures{Sessions: map[*fsm.Watch]struct{}{}}
	for _, g := range a.groups() {
		all, gone := g.Blocked.Keys()
		waited, untilGone = waited+all, untilGone+gone
		g.View(watches.Add)
	}
	f.add("pubsub_clients", st.PubSub.Clients)          // clients with at least one subscription
	f.add("watching_clients", len(watches.Sessions))    // clients that are watching keys with `WATCH`
	f.add("total_watched_keys", watches.Watched)        // keys that clients are watching
	f.add("total_blocking_keys", waited+watches.Waited) // keys on which clients are blocked
	f.add("total_blocking_keys_on_nokey", untilGone)    // blocking keys whose deletion also unblocks a client
}

// peerConnections returns how many connections there are with other nodes.
func (a *Admin) peerConnections() int {
	if a.Node == nil {
		return 0
	}
	return a.Node.PeerConnections()
}

func infoCluster(a *Admin, _ *transport.Session, f *fields) {
	enabled := 0
	if a.Node.Router.Cluster() {
		enabled = 1
	}
	f.add("cluster_enabled", enabled)
}

func infoKeyspace(a *Admin, _ *transport.Session, f *fields) {
	dbs := map[int]node.DatabaseFigures{}
	add := func(group map[int]node.DatabaseFigures) {
		for i, more := range group {
			d := dbs[i]
			d.Add(more)
			dbs[i] = d
		}
	}
	a.catchUp(time.Second)
	for _, g := range a.Node.Reads.Shown() {
		g.View(func(m *fsm.Machine) { add(node.DatabasesOf(m)) })
	}
	for _, group := range a.Node.Status.DatabasesElsewhere(context.Background()) {
		add(group)
	}
	now := float64(time.Now().UnixMilli())
	for _, i := range slices.Sorted(maps.Keys(dbs)) {
		d, avg := dbs[i], 0.0
		if d.Expires > 0 {
			avg = max(0, d.Sum/float64(d.Expires)-now)
		}
		text := fmt.Sprintf("keys=%d,expires=%d,avg_ttl=%.0f", d.Keys, d.Expires, avg)
		if d.Timed > 0 { // else it is as from Redis 7.0
			text += fmt.Sprintf(",keys_with_volatile_items=%d,subexpiry=%[1]d", d.Timed)
		}
		f.add(fmt.Sprintf("db%d", i), text)
	}
}

// infoQuorate writes what Redis has no section for: the node, its cluster, its disk and its replicas.
func infoQuorate(a *Admin, s *transport.Session, f *fields) {
	f.add("node_id", a.Node.ID())                         // ID of this node, as returned by `CLUSTER MYID`
	f.add("release", a.Version)                           // release that this node runs
	f.add("releases", a.Node.Releases())                  // number of nodes that run each release
	f.add("feature_level", a.Node.Level())                // active feature level
	f.add("feature_level_allowed", a.Node.HighestLevel()) // highest feature level that this node allows
	if v := a.Node.Placement.Voters(); v > 0 {
		f.add("voters", v) // in plain mode, the number of voting nodes; a majority stores each acknowledged write
	}
	if !a.Node.Router.Cluster() {
		f.add("shards", max(1, len(a.Node.Map().Groups))) // in plain mode, the number of shards
	}
	if a.Node.Router.Cluster() || a.Node.Forwarder.Group() != nil {
		f.add("cluster_id", a.Node.Map().Cluster)  // ID of the cluster
		f.add("map_version", a.Node.Map().Version) // version of this node's slot map
		complete := a.Node.Placement.Redundancy()
		f.add("cluster_complete", complete) // whether it is safe to stop a node: `yes`, `no`, or `unknown` if this node cannot tell
		if complete.Reason != "" {
			f.add("cluster_incomplete_reason", complete.Reason) // why `cluster_complete` is not `yes`
		}
	}
	if a.Node.Router.Clustered() {
		f.add("removed", a.Node.Removal.Removed()) // whether this node was removed from the cluster and no longer serves clients
		c := a.Node.Repair.Compared()
		f.add("replicas_compared", c.Done) // replica comparisons that this node has led
		if !c.Last.IsZero() {
			f.add("replicas_compared_last", c.Last.Unix()) // Unix time at which the last comparison ended
		}
		f.add("replicas_differed", c.Differed) // comparisons that found a difference
		f.add("replicas_renewed", c.Renewed)   // replicas on this node that were rebuilt because their data was wrong
	}
	f.add("halted_shards", len(a.Node.Halts.List())) // shards that do not start on this node because of a log entry that needs too much memory
	scope := "group"
	if a.Node.Memory.LimitsNode() {
		scope = "node"
	}
	f.add("maxmemory_scope", scope) // whether `maxmemory` limits the data of the node or of each shard
	if d := a.Node.Disk(); d != nil {
		n, total := d.Syncs()
		avg := time.Duration(0)
		if n > 0 {
			avg = total / time.Duration(n)
		}
		f.add("log_writes", n)                          // log writes since startup
		f.add("log_write_avg_usec", avg.Microseconds()) // average duration of a log write including its sync, in microseconds
		f.add("disk_free", d.Free())                    // free bytes on the disk that holds `dir`
		f.add("disk_full", d.Full())                    // whether writes are rejected because the disk is full
		f.add("disk_log_room", d.LogRoom())             // bytes that the log can grow before writes are rejected
	}
	infoTLS(a, s, f)
	for _, g := range a.groupFigures() {
		// State of this node's replica of shard N. `group0` is the slot map. `state` is `leader`
		// (the primary), `follower`, `candidate` or `recovering`. A recovering replica had a
		// damaged log or data that differed from the others, and does not vote until it has caught
		// up. Replicas with the same `applied` index have the same `chain` checksum. In plain mode
		// with several shards, `loans` counts cross-shard transactions that have locked keys of
		// this shard, and `debts` counts those whose results it must still write back to other
		// shards. Both are 0 when there are no writes.
		f.add("group"+g.Group, fmt.Sprintf("state=%s,serving=%v,term=%d,last=%d,commit=%d,applied=%d,chain=%016x,keys=%.0f,log_bytes=%.0f,used_memory=%d,loans=%d,debts=%d",
			strings.ToLower(g.State), g.Serving, g.Term, g.LastIndex, g.CommitIndex, g.machineIndex, g.chain, g.Keys, g.LogBytes, g.used, g.loans, g.debts))
	}
}
