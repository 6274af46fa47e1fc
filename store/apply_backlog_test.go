package store

import (
	"errors"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store/wal"
)

// largeWrites returns the log of a shard that has overwritten a value of 1 MiB many times. It has
// no members.
func largeWrites(t *testing.T, writes int) (entries []*raft.Log) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	g, addr := openLonely(t, files, nil, 1<<40)
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })
	for range writes {
		_, err := doLines(g, "SET key "+strings.Repeat("x", 1<<20))
		must(t, err)
	}
	for i := range g.Status().Applied {
		l := new(raft.Log)
		if must(t, g.logs.GetLog(i+1, l)); l.Type == raft.LogConfiguration {
			l.Type = raft.LogNoop
		}
		l.Data = append([]byte{0}, l.Data...)[1:] // Nothing else refers to this copy.
		entries = append(entries, l)
	}
	return entries
}

// openFollower opens a replica with the stored entries, and returns its leader's transport.
func openFollower(t *testing.T, stored []*raft.Log) (*Group, raft.Transport) {
	log, err := wal.Open(t.TempDir(), wal.Options{Sync: wal.Never})
	must(t, err)
	_, own := raft.NewInmemTransport("a")
	_, leader := raft.NewInmemTransportWithTimeout("b", time.Minute)
	leader.Connect("a", own)
	files := &Files{Log: log.Group(1), Stable: raft.NewInmemStore(), Snapshots: raft.NewInmemSnapshotStore(), Close: log.Close}
	if len(stored) > 0 {
		must(t, errors.Join(files.Log.StoreLogs(stored), writeTerm(files.Stable, 2)))
	}
	g, err := OpenGroup(GroupOptions{SnapshotBytes: 1 << 40, Machine: fsm.Options{Databases: 1},
		Replica: ReplicaOptions{Group: 1, NodeID: "a", Files: files, Transport: lonely{own}, Logger: hclog.NewNullLogger(), Timeout: time.Hour}})
	must(t, err)
	t.Cleanup(func() { must(t, g.Close()) })
	return g, leader
}

// TestStalledFollowerDropsContent sends entries to a follower that cannot apply them yet.
func TestStalledFollowerDropsContent(t *testing.T) {
	entries := largeWrites(t, 48)
	g, leader := openFollower(t, nil)
	g.View(func(*fsm.Machine) {
		var sent []weak.Pointer[byte]
		var previousTerm uint64
		for i, l := range entries {
			if len(l.Data) > 1<<20 {
				sent = append(sent, weak.Make(&l.Data[0]))
			}
			must(t, leader.AppendEntries("a", "a", &raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: 2, PrevLogEntry: l.Index - 1,
				PrevLogTerm: previousTerm, Entries: []*raft.Log{l}, LeaderCommitIndex: l.Index}, new(raft.AppendEntriesResponse)))
			previousTerm, entries[i] = l.Term, nil
		}
		runtime.GC()
		held := 0
		for _, p := range sent {
			if p.Value() != nil {
				held++
			}
		}
		if held > 16 {
			t.Errorf("the follower holds %d of %d entries in memory", held, len(sent))
		}
	})
	waitUntil(t, "all entries are applied", func() bool { return g.begin.applied.Load() == uint64(len(entries)) })
}

// TestReplayEndsAfterLastEntry restarts a follower whose log the library hands over in one batch.
func TestReplayEndsAfterLastEntry(t *testing.T) {
	entries := largeWrites(t, 8)
	last := entries[len(entries)-1]
	g, leader := openFollower(t, entries)
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		request := &raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: 2,
			PrevLogEntry: last.Index, PrevLogTerm: last.Term, LeaderCommitIndex: last.Index}
		if err := leader.AppendEntries("a", "a", request, new(raft.AppendEntriesResponse)); err != nil {
			t.Error(err)
		}
	})
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); runtime.Gosched() {
		if _, through := g.Startup.Replaying(); through {
			if applied := g.applied(); applied != last.Index {
				t.Errorf("the replay has ended at entry %d of %d", applied, last.Index)
			}
			return
		}
	}
	t.Error("the replay does not end")
}
