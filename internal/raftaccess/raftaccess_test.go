package raftaccess

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// The tests run on the simulated clock of testing/synctest, so no timer of the library fires unless
// a test sleeps.

// timeout is the initial value of all timeouts.
const timeout = time.Hour

// peers is a transport whose remote members acknowledge heartbeats but never store an entry.
type peers struct {
	*raft.InmemTransport
	heartbeats atomic.Int64
}

func (p *peers) AppendEntries(_ raft.ServerID, _ raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if req.PrevLogEntry != 0 || len(req.Entries) > 0 {
		return errors.New("the disk is full")
	}
	p.heartbeats.Add(1)
	resp.Term, resp.Success = req.Term, true
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startFollower starts the only voter of a group. It wins an election as soon as it starts one.
func startFollower(t *testing.T) (*raft.Raft, *peers) {
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "a", hclog.NewNullLogger()
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = timeout, timeout, timeout
	addr, mem := raft.NewInmemTransport("a")
	p, store, snapshots := &peers{InmemTransport: mem}, raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: addr}}}
	must(t, raft.BootstrapCluster(c, store, store, snapshots, p, members))
	r, err := raft.NewRaft(c, &raft.MockFSM{}, store, store, snapshots, p)
	must(t, err)
	t.Cleanup(func() { must(t, r.Shutdown().Error()) })
	synctest.Wait()
	return r, p
}

func startLeader(t *testing.T) (*raft.Raft, *peers) {
	r, p := startFollower(t)
	<-r.LeaderCh()
	must(t, r.Barrier(0).Error())
	return r, p
}

func wantState(t *testing.T, r *raft.Raft, want raft.RaftState, when string) {
	t.Helper()
	synctest.Wait()
	if got := r.State(); got != want {
		t.Fatalf("%s: the state is %v, want %v", when, got, want)
	}
}

func TestSetLastContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := startFollower(t)
		term := r.CurrentTerm()
		for range 10 {
			SetLastContact(r)
			if !r.LastContact().Equal(time.Now()) || r.CurrentTerm() != term {
				t.Fatalf("last contact %v in term %d, want now in term %d", r.LastContact(), r.CurrentTerm(), term)
			}
			time.Sleep(timeout / 2)
			wantState(t, r, raft.Follower, "with regular contact")
		}
		time.Sleep(3 * timeout)
		wantState(t, r, raft.Leader, "without contact")
	})
}

func TestLatestConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := startLeader(t)
		must(t, r.AddVoter("b", "b", 0, 0).Error()) // a sole voter commits this alone
		before := LatestConfiguration(r)
		r.AddVoter("c", "c", 0, 0)
		synctest.Wait()
		if r.CommitIndex() == r.LastIndex() {
			t.Fatal("the change was committed without a majority")
		}
		added := raft.Server{Suffrage: raft.Voter, ID: "c", Address: "c"}
		if got := LatestConfiguration(r).Servers; len(before.Servers) != 2 || len(got) != 3 || got[2] != added {
			t.Errorf("members before the change: %v; after it: %v", before.Servers, got)
		}
		if n := testing.AllocsPerRun(100, func() { LatestConfiguration(r) }); n != 0 {
			t.Errorf("%v allocations, want none", n)
		}
	})
}

func TestSetTransferInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := startLeader(t)
		SetTransferInProgress(r, true)
		if err := r.Apply(nil, 0).Error(); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			t.Errorf("Apply with the flag set: %v", err)
		}
		SetTransferInProgress(r, false)
		must(t, r.Apply(nil, 0).Error())
	})
}

// TestSetConfig checks that a running leader adopts timeouts that the library would reject.
func TestSetConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := startLeader(t)
		must(t, r.AddNonvoter("b", "b", 0, 0).Error())
		synctest.Wait()
		f := FieldsOf(r)
		c := f.Config()
		c.HeartbeatTimeout = time.Minute
		if raft.ValidateConfig(&c) == nil {
			t.Error("the library now accepts a lease that is longer than the heartbeat timeout")
		}
		f.SetConfig(c)
		time.Sleep(timeout / 5) // until the running timer has fired
		p.heartbeats.Store(0)
		time.Sleep(time.Minute)
		if n := p.heartbeats.Load(); n < 4 {
			t.Errorf("%d heartbeats within the new timeout, want at least 4", n)
		}
	})
}

func TestWakeFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := startFollower(t)
		f := FieldsOf(r)
		SetLastContact(r)
		f.WakeFollower()
		wantState(t, r, raft.Follower, "woken after recent contact")

		c := f.Config()
		c.HeartbeatTimeout = time.Second
		f.SetConfig(c)
		time.Sleep(time.Minute)
		f.SendHeartbeats()
		wantState(t, r, raft.Follower, "while the old timer runs")
		f.WakeFollower()
		wantState(t, r, raft.Leader, "woken after the new timeout")
	})
}

func TestSendHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := startLeader(t)
		must(t, r.AddNonvoter("b", "b", 0, 0).Error())
		must(t, r.AddNonvoter("c", "c", 0, 0).Error())
		f := FieldsOf(r)
		f.WakeFollower()
		for round := range int64(3) {
			wantState(t, r, raft.Leader, "after a signal")
			if n := p.heartbeats.Load(); n != 2*round {
				t.Fatalf("%d heartbeats to two members after %d calls", n, round)
			}
			f.SendHeartbeats()
		}
	})
}

// TestSignalsAreBuffered checks that a signal neither blocks nor is lost while the library's main
// loop is not receiving.
func TestSignalsAreBuffered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := startFollower(t)
		must(t, r.Shutdown().Error())
		f := FieldsOf(r)
		for range 3 {
			f.WakeFollower()
			f.SendHeartbeats()
		}
		if a, b := len(f.followerNotifyCh), len(f.leaderNotifyCh); a != 1 || b != 1 {
			t.Errorf("%d and %d signals are pending, want one of each", a, b)
		}
	})
}

func TestIncompatibleField(t *testing.T) {
	for _, name := range []string{"missing", "conf"} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, "has no field "+name) {
					t.Errorf("the panic is %q", got)
				}
			}()
			field[int](&raft.Raft{}, name)
		})
	}
}

func TestForgetEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := startLeader(t)
		must(t, r.Apply(nil, 0).Error())
		must(t, r.Snapshot().Error())
		snapshot := r.LastIndex()
		for range 5 {
			must(t, r.Apply(nil, 0).Error())
		}
		for _, c := range []struct{ first, last, previousTerm, wantIndex, wantTerm uint64 }{
			{1, snapshot, 0, snapshot + 5, r.CurrentTerm()},
			{snapshot + 3, snapshot + 5, 77, snapshot + 2, 77},
			{snapshot + 1, snapshot + 2, 0, snapshot, r.CurrentTerm()},
		} {
			FieldsOf(r).ForgetEntries(c.first, c.last, c.previousTerm)
			if term := r.Stats()["last_log_term"]; r.LastIndex() != c.wantIndex || term != fmt.Sprint(c.wantTerm) {
				t.Errorf("%+v: the log ends at %d in term %s", c, r.LastIndex(), term)
			}
		}
	})
}

func TestEndWith(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := startLeader(t)
		end := make(chan struct{})
		apply := func() error {
			f := r.Apply(nil, 0)
			EndWith(f, end)
			return f.Error()
		}
		must(t, apply())
		r.AddVoter("b", "b", 0, 0) // From now on, nothing is committed.
		time.AfterFunc(time.Second, func() { close(end) })
		if err := apply(); !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("an entry without a majority: %v", err)
		}
		must(t, r.Shutdown().Error())
		if err := apply(); !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("a refused entry: %v", err)
		}
	})
}
