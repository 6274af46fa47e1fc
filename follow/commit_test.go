package follow

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/poll"
)

// noPeers is the transport of a Raft group with one member.
type noPeers struct{ *raft.InmemTransport }

func (noPeers) SetHeartbeats(func(uint64, raft.ServerID) (uint64, bool)) {}

func (noPeers) AskStatus(_ raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(store.Status, error)) {
	answer(store.Status{}, store.ErrNoQuorum)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openSession returns a session on an in-memory shard, without a connection. proposed is called
// after each of its proposals.
func openSession(t *testing.T, disk *store.Disk, proposed func(*session)) *session {
	var s *session
	mem, log := raft.NewInmemStore(), hclog.NewNullLogger()
	addr, network := raft.NewInmemTransport("")
	files := &store.Files{Log: mem, Stable: mem, Snapshots: raft.NewInmemSnapshotStore(), Close: func() error { return nil }}
	g, err := store.OpenGroup(store.GroupOptions{
		Machine: fsm.Options{Databases: 1},
		Level:   func() rules.Level { return rules.Newest },
		Replica: store.ReplicaOptions{Group: 1, NodeID: "a", Transport: noPeers{network}, Logger: log, Files: files, Disk: disk},
		AwaitDelivery: func() {
			if s != nil {
				proposed(s)
			}
		},
	})
	must(t, err)
	t.Cleanup(func() { must(t, g.Close()) })
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	poll.True(t, 20*time.Second, "the shard has a primary", func() bool { return g.Serving() != 0 })
	op, err := fsm.Follow("source", 1)
	must(t, err)
	must(t, g.Propose(&fsm.Unit{Ops: []fsm.Op{op}}))
	s = &session{f: &Follower{o: Options{Databases: 1}, log: log}, g: g, at: *g.Startup.Following(), fullSync: &atomic.Bool{}}
	return s
}

// TestCommitOnFullDisk checks that retries end with the context, and that the status shows the
// refusal only while it lasts.
func TestCommitOnFullDisk(t *testing.T) {
	disk := store.NewDisk(t.TempDir(), time.Minute, 0, func(err error) { t.Error(err) }, nil, func(bool, int64) {})
	t.Cleanup(disk.Close)
	attempts, during := 0, ""
	s := openSession(t, disk, func(s *session) {
		if attempts++; attempts == 3 {
			during = s.f.status.Error
			disk.SetMinFree(0)
		}
	})
	commit := func(ctx context.Context) error {
		attempts = 0
		disk.SetMinFree(1 << 62)
		poll.True(t, 20*time.Second, "the disk is full", disk.Full)
		_, err := s.commit(ctx, s.at, []fsm.Op{s.builtinOp("SET", "k", "v")})
		return err
	}
	s.f.status.Error = "the data differs"
	must(t, commit(t.Context()))
	if after := s.f.status.Error; during != store.ErrNoSpace.Error() || after != "the data differs" {
		t.Errorf("the status has %q while the disk is full, and %q afterwards", during, after)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := commit(ctx); !errors.Is(err, errEnded) {
		t.Errorf("a canceled commit returns %v after %d attempts", err, attempts)
	}
}

// TestLoadWithLostReplies checks that a load does not assume the success of a chunk whose entry was
// applied without the session seeing its replies.
func TestLoadWithLostReplies(t *testing.T) {
	f := &file{path: filepath.Join(t.TempDir(), "rdb")}
	const keysAB = "REDIS0009\xfe\x00\x00\x01a\x01v\x00\x01b\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	must(t, os.WriteFile(f.path, []byte(keysAB), 0o600))
	proposals := 0
	s := openSession(t, nil, func(s *session) {
		if proposals++; proposals == 1 { // Apply the chunk's entry as if the key b had failed.
			at := s.g.Startup.Following()
			next := *at
			next.Loaded = 2
			must(t, s.g.Propose(&fsm.Unit{Ops: []fsm.Op{fsm.Streamed(at, &next, []fsm.Op{s.builtinOp("SET", "a", "v")})}}))
		}
	})
	must(t, s.load(t.Context(), f, s.at))
	u := &fsm.Unit{Ops: []fsm.Op{{Cmd: fsm.CommandOf("DBSIZE"), Args: [][]byte{[]byte("DBSIZE")}, Slot: -1}}, Reply: &resp.Writer{Proto: 2}}
	must(t, s.g.Do(u))
	if got := string(u.Reply.Buf); got != ":2\r\n" {
		t.Errorf("DBSIZE replies %q after a load of 2 keys", got)
	}
}
