package store

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// answeringLink is an owned link whose peers always report an empty log.
type answeringLink struct{ owned }

func (answeringLink) AskStatus(_ raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(Status, error)) {
	answer(Status{}, nil)
}

// TestCampaignAfterRestart checks that a restarted group elects a leader without waiting for the
// election timeout, which is too long to expire here.
func TestCampaignAfterRestart(t *testing.T) {
	addrA, a := raft.NewInmemTransport("")
	addrB, b := raft.NewInmemTransport("")
	_, self := raft.NewInmemTransport("")
	a.Connect(addrB, b)
	b.Connect(addrA, a)
	self.Connect(addrA, a)
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: addrA}, {ID: "b", Address: addrB}}}
	restarted := func(o *ReplicaOptions) {
		o.Timeout = time.Hour
		config := raft.DefaultConfig()
		config.LocalID, config.Logger = raft.ServerID(o.NodeID), hclog.NewNullLogger()
		if err := raft.BootstrapCluster(config, o.Files.Log, o.Files.Stable, o.Files.Snapshots, o.Transport, members); err != nil {
			t.Fatal(err)
		}
		if err := o.Files.Stable.SetUint64([]byte("CurrentTerm"), 2); err != nil {
			t.Fatal(err)
		}
	}
	openReplica(t, "b", lonely{b}, restarted)
	first := openReplica(t, "a", answeringLink{owned{lonely{a}, self}}, restarted)
	waitUntil(t, "a leader serves", func() bool { return first.Serving() != 0 })
}
