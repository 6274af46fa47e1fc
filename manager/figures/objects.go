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

// Names of series and their files, and among managers.
const (
	machineName = "machine"
	clusterName = "cluster"
)

func shardName(id int) string    { return fmt.Sprint("shard-", id) }
func databaseName(id int) string { return fmt.Sprint("database-", id) }

// shardNumber returns the number of a shard by its name, 0 if it isn't one.
func shardNumber(name string) int {
	id, _ := strconv.Atoi(strings.TrimPrefix(name, "shard-"))
	return id
}

// of returns the series of an object.
func (k *Keeper) of(name string) *series {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.series[name]
	if s == nil {
		what := dataKind
		if name == machineName || name == clusterName {
			what = machineKind
		}
		s = newSeries(what, filepath.Join(k.dir, name), k.note)
		k.series[name] = s
	}
	return s
}

// sweep forgets what the cluster doesn't have any more. A database that has moved away is kept: its new machines may yet ask for it. The caller has mu.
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
	maps.DeleteFunc(k.filled, func(name string, _ bool) bool { return !used[name] })
	files, _ := os.ReadDir(k.dir) // there is none yet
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
			_ = os.RemoveAll(filepath.Join(filepath.Dir(k.dir), f.Name())) // it only takes room
		}
	}
}

// note says in the log when figures can't be kept, and when they can again: once, however many files that concerns.
func (k *Keeper) note(f *file, err error) {
	if errors.Is(err, errForeign) {
		to, failed := f.setAside()
		k.Log.Warn("cannot read a metrics file; starting a new one", "file", f.path, "moved_to", to, "reason", err)
		if err = failed; err == nil {
			return
		}
	}
	k.troubles.Lock()
	defer k.troubles.Unlock()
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
