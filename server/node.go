package server

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/admin/rdbfile"
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/server/network"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// This file configures the node, the component that hosts this process's Raft groups. Directives
// that CONFIG SET can change are mostly passed as functions, so that the node sees their current
// values. The options also decide how a new node starts: alone with the data of existing Redis
// files (its seed), as a replica of another server, or as one of several nodes.

// nodeOptions turns the configuration into a node's options.
func nodeOptions(cfg *config.Config, sizes *sizing, m *metrics.Metrics, running *fsm.Running, set *security.Commands, names command.Names, notSaved func() bool, log hclog.Logger) (node.Options, error) {
	s := cfg.Current()
	memory, brought := &fsm.Memory{}, &fsm.BroughtScripts{}
	sizes.follow(func(s *config.Settings, _ int64) { memory.Store(memoryLimit(s)) }, memoryDirectives...)
	o := network.NodeOptions(s, log)
	o.Cluster, o.InitialGroups = s.ClusterEnabled, int(s.InitialGroups)
	o.ErrorReply = transport.ErrorReply
	o.ReplaceWithin = func() time.Duration { return time.Duration(cfg.Current().ClusterNodeTimeout) * time.Millisecond }
	o.SpreadAfter = func() time.Duration { return time.Duration(cfg.Current().SpreadAfter) * time.Second }
	o.ReplaceAfter = func() time.Duration { return time.Duration(cfg.Current().ReplaceAfter) * time.Second }
	o.CompareEvery = func() time.Duration { return time.Duration(cfg.Current().CompareEvery) * time.Second }
	o.FileCopies = func() int {
		copies := min(len(cfg.Current().Save), 1)
		if cfg.Current().AppendOnly {
			copies++
		}
		return copies
	}
	o.StrictPipelines = func() bool { return cfg.Current().PipelineOrder == "strict" }
	o.KeepsNoData = func() bool { return cfg.Current().Witness }
	o.SlowDisk = func() time.Duration { return time.Duration(cfg.Current().SlowDisk) * time.Millisecond }
	o.Evens = func() bool { return cfg.Current().ClusterReplicaMigration }
	o.Limits = func() map[string]int { return cfg.Current().EncodingLimits() }
	o.OnSync = m.LogWrite
	o.Lease = func() time.Duration { return time.Duration(cfg.Current().ReadLease) * time.Millisecond }
	o.MaxLevel = func() rules.Level { return rules.Level(cfg.Current().FeatureLevel) }
	o.EndsRemoved = func() bool { return cfg.Current().WhenRemoved == "exit" }
	o.Fatal = func(err error) {
		log.Error("stopping the node because continuing would put data at risk", "error", err)
		process.Abort()
	}
	if host := simulated.At(o.Dir); host != nil {
		o.Fatal = host.Exit
	}
	o.Group = func(g *store.GroupOptions) {
		g.Machine.AnyKey = func() bool { return cfg.Current().CrossSlot == "yes" }
		g.Machine.Memory, g.Machine.Running, g.Machine.Brought, g.Machine.Commands, g.Machine.Names = memory, running, brought, set, names
		g.Machine.Room, g.Machine.Spare, g.Machine.Claim = headroom.Fits, headroom.Spare, headroom.Claim
		g.Machine.ScriptRoom, g.Machine.Collect, g.Machine.Begin = headroom.ScriptBudget, headroom.Collect, headroom.Begin
		g.MinReplicas = func() (int, time.Duration) {
			s := cfg.Current()
			return int(s.MinReplicasToWrite), time.Duration(s.MinReplicasMaxLag) * time.Second
		}
		g.NotSaved = notSaved
		g.Machine.Dumps = func() rdb.Payload { return rdbfile.Payload(cfg.Current()) }
		g.MaxEntryBytes = int(s.MaxEntrySize)
		g.Gather = time.Duration(s.GatherMax) * time.Microsecond
		if g.Gather == 0 {
			g.Gather = -1
		}
		g.SnapshotBytes = s.SnapshotLogSize
		g.Observer = m
	}
	if !s.Several() && s.ReplicaOf != "" {
		// Load no RDB or AOF files. The data comes from the primary, which may even own the files
		// in this directory.
		return o, nil
	}
	if !s.Several() { // Standalone, although it may join others later (node.Options.Meet).
		o.Seed = node.Seed{RDB: s.Path(s.DBFilename), Truncated: s.AOFLoadTruncated, SkipUnsupported: s.SkipUnsupported}
		if s.AppendOnly {
			o.Seed.AOF = appendOnlyDir(s)
		}
		return o, nil
	}
	if err := network.NameNode(&o, cfg, log); err != nil {
		return o, err
	}
	o.Cluster, o.Plain = true, !s.ClusterEnabled
	return o, nil
}

// reportLatency reports log writes and the shards' internal delays to the LATENCY monitor.
func reportLatency(o *node.Options, adm *admin.Admin) {
	written, group := o.OnSync, o.Group
	o.OnSync = func(took time.Duration) {
		written(took)
		adm.LogWritten(took)
	}
	o.Group = func(g *store.GroupOptions) {
		group(g)
		g.Latency = adm.Latency
	}
}
