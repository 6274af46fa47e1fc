package network

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/store/wal"
)

// NodeOptions returns the node options that servers and Sentinels have in common.
func NodeOptions(s *config.Settings, log hclog.Logger) node.Options {
	return node.Options{Dir: s.DataPath(), Databases: s.DatabaseCount(), Fsync: FsyncPolicy(s.AppendFsync), LogStore: s.LogStore,
		Timeout:     electionTimeout(s.ClusterNodeTimeout),
		NodeTimeout: max(2*time.Second, time.Duration(s.ClusterNodeTimeout)*time.Millisecond/5),
		DiskLimit:   time.Duration(s.DiskWatchdog) * time.Millisecond, MinFree: s.MinFreeSize,
		Logger: log, Release: version.Release()}
}

// electionTimeout derives Raft's election timeout from cluster-node-timeout. It is 300 ms up to the
// default of 15 s. Larger values suggest a slow network, so it then grows, up to 5 s. How soon a
// silent leader is replaced is set separately, by node.Options.ReplaceWithin.
func electionTimeout(nodeTimeoutMs int64) time.Duration {
	return min(max(time.Duration(nodeTimeoutMs)*time.Millisecond/50, 300*time.Millisecond), 5*time.Second)
}

// FsyncPolicy translates appendfsync.
func FsyncPolicy(name string) wal.Sync {
	switch name {
	case "everysec":
		return wal.EverySecond
	case "no":
		return wal.Never
	}
	return wal.Always
}
