package core

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

func TestShardStartsAfterAddressWasReused(t *testing.T) {
	m := &slots.Map{Founded: map[string]string{"a": "h:1", "b": "h:1", "c": "h:1"}}
	members := initialMembers(m, &slots.Group{Initial: []string{"a", "b", "c"}})
	config, log := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID = "a"
	err := raft.BootstrapCluster(config, log, log, raft.NewInmemSnapshotStore(), nil, raft.Configuration{Servers: members})
	if err != nil || len(members) != 3 {
		t.Errorf("the members are %v: %v", members, err)
	}
}
