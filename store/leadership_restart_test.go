package store

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// answeringLink is an owned link whose peer b reports an empty log once it is up. No other answers.
type answeringLink struct {
	owned
	up *atomic.Bool
}

func (l answeringLink) AskStatus(id raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(Status, error)) {
	if id != "b" || !l.up.Load() {
		answer(Status{}, ErrNoQuorum)
		return
	}
	answer(Status{}, nil)
}

// TestCampaignAfterRestart checks that a restarted group elects a leader as soon as a majority is
// up, without waiting for the election timeout, which is too long to expire here.
func TestCampaignAfterRestart(t *testing.T) {
	for _, c := range []struct {
		members string
		term    uint64
		late    bool // b is up only after a while.
		elects  bool
	}{
		{"a b", 2, false, true},
		{"a b", 2, true, true},
		{"a b c", 2, false, true},
		{"a b c", 2, true, true},
		{"a b c d", 2, false, false},
		{"a b", 1, false, false}, // The group is being founded.
	} {
		synctest.Test(t, func(t *testing.T) {
			_, a := raft.NewInmemTransport("host-a")
			_, b := raft.NewInmemTransport("host-b")
			_, self := raft.NewInmemTransport("")
			b.Connect("host-a", a)
			self.Connect("host-a", a)
			restarted := func(o *ReplicaOptions) {
				o.Timeout = time.Hour
				config := raft.DefaultConfig()
				config.LocalID, config.Logger = raft.ServerID(o.NodeID), hclog.NewNullLogger()
				must(t, raft.BootstrapCluster(config, o.Files.Log, o.Files.Stable, o.Files.Snapshots, o.Transport, voters(c.members)))
				must(t, o.Files.Stable.SetUint64([]byte("CurrentTerm"), c.term))
			}
			openReplica(t, "b", lonely{b}, restarted)
			link := answeringLink{owned{lonely{a}, self}, &atomic.Bool{}}
			start := func() { a.Connect("host-b", b); link.up.Store(true) }
			if !c.late {
				start()
			}
			first := openReplica(t, "a", link, restarted)
			time.Sleep(time.Second)
			start()
			if time.Sleep(time.Second); (first.Serving() != 0) != c.elects || !c.elects && first.Status().Term != c.term {
				t.Errorf("%+v: it is in term %d, and serves in term %d", c, first.Status().Term, first.Serving())
			}
		})
	}
}
