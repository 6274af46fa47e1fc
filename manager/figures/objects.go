package figures

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/state"
)

// This file manages the files of the metrics collector (Keeper). A series is the metrics history of
// one object: this machine, the cluster, a database or a shard replica. Each has one file, which is
// deleted when its object is gone. A file that cannot be used only leaves a gap in the history.

// Series names, which are also used as file names and in queries between managers.
const (
	machineName = "machine"
	clusterName = "cluster"
)

func shardName(id int) string    { return fmt.Sprint("shard-", id) }
func databaseName(id int) string { return fmt.Sprint("database-", id) }

// shardNumber returns the shard ID in a series name, or 0 if the series is not a shard's.
func shardNumber(name string) int {
	id, _ := strconv.Atoi(strings.TrimPrefix(name, "shard-"))
	return id
}

// seriesFor returns the named series, and creates it if necessary.
func (k *Keeper) seriesFor(name string) *series {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.series[name]
	if s == nil {
		what := dataKind
		if name == machineName || name == clusterName {
			what = machineKind
		}
		s = newSeries(what, filepath.Join(k.dir, name), k.recordFileResult)
		k.series[name] = s
	}
	return s
}

// sweep deletes the series and files of deleted databases, removed local members and earlier
// clusters. It keeps the history of a database that has moved away, because the new machines may
// still fetch it. The caller must hold mu.
func (k *Keeper) sweep(s *state.State) {
	used := map[string]bool{machineName: true, clusterName: true}
	for _, id := range s.DatabaseIDs() {
		used[databaseName(id)] = true
		for _, member := range s.Databases[id].Members {
			if member.Machine == k.Cluster.Machine() {
				for group := range shardsOfMember {
					used[shardName(ShardID(member, group))] = true
				}
			}
		}
	}
	maps.DeleteFunc(k.series, func(name string, _ *series) bool { return !used[name] })
	maps.DeleteFunc(k.backfills, func(name string, _ int) bool { return !used[name] })
	k.failingMu.Lock()
	maps.DeleteFunc(k.failing, func(path string, _ bool) bool { return !used[filepath.Base(path)] })
	k.failingMu.Unlock()
	files, _ := os.ReadDir(k.dir) // the directory may not exist yet
	for _, f := range files {
		name := strings.TrimSuffix(strings.TrimSuffix(f.Name(), ".new"), damaged)
		kind, number, _ := strings.Cut(name, "-")
		if _, err := strconv.Atoi(number); used[name] || err != nil || kind != "shard" && kind != "database" {
			continue
		}
		if err := os.Remove(filepath.Join(k.dir, f.Name())); err != nil {
			k.Log.Warn("cannot delete the metrics of a deleted database", "reason", err)
		}
	}
	clusters, _ := os.ReadDir(filepath.Dir(k.dir))
	for _, f := range clusters {
		if f.Name() != filepath.Base(k.dir) {
			_ = os.RemoveAll(filepath.Join(filepath.Dir(k.dir), f.Name())) // a failure only wastes space
		}
	}
}

// recordFileResult tracks which files are unusable, and moves a corrupt one aside. It logs only the
// first file's failure and the last file's recovery, however many are affected.
func (k *Keeper) recordFileResult(f *file, err error) {
	if errors.Is(err, errBadFile) {
		to, failed := f.setAside()
		k.Log.Warn("cannot read a metrics file; starting a new one", "file", f.path, "moved_to", to, "reason", err)
		if err = failed; err == nil {
			return
		}
	}
	k.failingMu.Lock()
	defer k.failingMu.Unlock()
	had := len(k.failing)
	if err == nil {
		delete(k.failing, f.path)
	} else {
		k.failing[f.path] = true
	}
	switch {
	case had == 0 && err != nil:
		k.Log.Warn("cannot store metrics, so the history will have a gap; databases are not affected", "file", f.path, "reason", err)
	case had > 0 && len(k.failing) == 0:
		k.Log.Info("storing metrics again")
	}
}
