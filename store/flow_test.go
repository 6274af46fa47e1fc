package store

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// stalledLeader is a leader with a long log of large entries, whose follower never answers.
type stalledLeader struct {
	raft.LogStore
	entryBytes int64
	read       atomic.Int64 // The bytes that it has read from its log.
	ended      <-chan struct{}
}

func (*stalledLeader) leads(uint64) bool                                          { return true }
func (*stalledLeader) lastIndex() uint64                                          { return 1000 }
func (*stalledLeader) commitIndex() uint64                                        { return 1000 }
func (*stalledLeader) distanceTo(raft.ServerID, raft.ServerAddress) time.Duration { return 0 }

func (*stalledLeader) noteAnswer(raft.ServerID, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse, error) {
}

func (*stalledLeader) RoundTrip(raft.ServerID, raft.ServerAddress) (time.Duration, bool) {
	return 0, false
}

func (s *stalledLeader) StartAppend(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) func() error {
	return func() error { <-s.ended; return ErrClosed }
}

func (s *stalledLeader) Bytes(uint64, uint64) int64 { return s.entryBytes }

func (s *stalledLeader) GetLog(index uint64, l *raft.Log) error {
	s.read.Add(s.entryBytes)
	*l = raft.Log{Index: index, Term: 1}
	return nil
}

// TestCatchUpReadsOneWindow checks how much the flows of many shards read together for one follower.
func TestCatchUpReadsOneWindow(t *testing.T) {
	for _, entryBytes := range []int64{64 << 10, 3 << 20, 20 << 20} {
		synctest.Test(t, func(t *testing.T) {
			ctx, end := context.WithCancel(t.Context())
			defer end()
			leader, windows := &stalledLeader{entryBytes: entryBytes, ended: ctx.Done()}, new(nodeWindows)
			source := &flowSource{leader: leader, logs: &overlapLog{logCache: newLogCache(leader, 0)}, sizes: leader, link: leader, open: ctx}
			for range 12 {
				f := &flow{flowSource: source, shared: windows.of("follower"), window: largestWindow, state: streaming}
				go func() { _ = f.fill() }() // It fails at the end of ctx if it is still waiting for the window.
			}
			synctest.Wait()
			if read := leader.read.Load(); read < largestWindow || read > max(nodeWindow, entryBytes) {
				t.Errorf("with entries of %d bytes, the flows have read %d bytes", entryBytes, read)
			}
		})
	}
}
