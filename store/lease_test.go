package store

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// stoppedRaft returns a Raft instance that has shut down, for node a of the voters a and b.
func stoppedRaft(t *testing.T) *raft.Raft {
	t.Helper()
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "a", hclog.NewNullLogger()
	mem, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, trans := raft.NewInmemTransport("a")
	voters := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}
	must(t, raft.BootstrapCluster(c, mem, mem, snapshots, trans, voters))
	r, err := raft.NewRaft(c, &raft.MockFSM{}, mem, mem, snapshots, trans)
	must(t, err)
	must(t, r.Shutdown().Error())
	return r
}

// promiseRecorder is a transport that records requests for promises.
type promiseRecorder struct {
	Transport
	sent []Promise
}

func (*promiseRecorder) SetVoteGuard(func(string) bool) {}

func (p *promiseRecorder) AskPromise(_ raft.ServerID, _ raft.ServerAddress, _ time.Duration, want Promise, answer func(Status, error)) {
	p.sent = append(p.sent, want)
	answer(Status{}, nil)
}

// leaseReplica returns a replica with read leases enabled, whose clock stays at 0.
func leaseReplica(t *testing.T) (*Replica, *promiseRecorder) {
	t.Helper()
	p := &promiseRecorder{}
	return &Replica{id: "a", raft: stoppedRaft(t), trans: p, opt: ReplicaOptions{
		Lease: func() time.Duration { return time.Second },
		Clock: func() time.Duration { return 0 },
	}}, p
}

func TestNoPromiseDuringTransfer(t *testing.T) {
	r, _ := leaseReplica(t)
	r.extend(r.question(1))
	keep := r.giveUpLease()
	want, asked := r.question(1)
	if want.Hold != 0 {
		t.Error("a round binds the voters during a transfer")
	}
	keep()
	if r.extend(want, asked); r.lease.until > 0 {
		t.Error("a round that began during a transfer granted a lease after it")
	}
}

func TestNoLeaseUntilLastTransferEnds(t *testing.T) {
	r, _ := leaseReplica(t)
	first, second := r.giveUpLease(), r.giveUpLease()
	second()
	if r.extend(r.question(1)); r.lease.until > 0 {
		t.Error("a lease began during the first transfer")
	}
	first()
	if r.extend(r.question(1)); r.lease.until == 0 {
		t.Error("no lease began after both transfers")
	}
}

func TestTransferReleasesPromisesWithoutLease(t *testing.T) {
	r, p := leaseReplica(t)
	if r.giveUpLease()(); len(p.sent) != 0 {
		t.Fatalf("sent %+v before any promise was requested", p.sent)
	}
	r.extend(r.question(1))
	r.endLease() // as in a membership change
	if r.giveUpLease()(); len(p.sent) != 1 || p.sent[0].Hold != 0 {
		t.Errorf("sent %+v, want one release", p.sent)
	}
}
