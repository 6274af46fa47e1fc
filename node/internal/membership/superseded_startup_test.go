package membership

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/transport/peer"
)

// testSecurity provides the keys of the test nodes.
type testSecurity struct{ replacementSecurity }

func (testSecurity) keys() *peer.Keyring { return testKeys() }

// TestStartupFindsSuccessor checks that the startup probes reach a recovered member whose address is
// not in the slot map.
func TestStartupFindsSuccessor(t *testing.T) {
	t.Parallel()
	survivor := testNode(2)
	for name, prepare := range map[string]func(*testing.T, core.MapWriter, *Addresses){
		"moved": func(_ *testing.T, n core.MapWriter, ad *Addresses) {
			old := *survivor
			old.Host = "old"
			n.Map().Nodes[old.ID] = &old
			ad.keepBook(map[string]string{old.ID: survivor.PeerAddr()}, nil)
		},
		"elected before the map is replayed": func(t *testing.T, n core.MapWriter, _ *Addresses) {
			replicas := core.NewReplicas(n.Core, nil)
			must(t, replicas.OpenLog())
			t.Cleanup(func() { _ = replicas.SharedLog().Close() })
			must(t, replicas.OpenControl())
			t.Cleanup(func() { _ = n.Control().Close() })
			must(t, n.Control().Bootstrap([]raft.Server{
				{ID: raft.ServerID(n.ID()), Address: raft.ServerAddress(testNode(1).PeerAddr())},
				{ID: raft.ServerID(survivor.ID), Address: raft.ServerAddress(survivor.PeerAddr()), Suffrage: raft.Nonvoter},
			}))
			poll.True(t, time.Minute, "the node leads", func() bool { return n.Control().Serving() != 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			n, network := testCore(t, plainMode, testMap(t, 1, 1, rules.Newest))
			testMux(t, network, 2).Handle(core.SvcProbe, func(context.Context, string, []byte) ([]byte, error) {
				return json.Marshal(probeResponse{Cluster: testID(101), Supersedes: []string{ownCluster}})
			})
			ad := &Addresses{n: n}
			ad.OpenBook()
			prepare(t, n, ad)
			r := NewReplacement(n, ad, testSecurity{}, nil, &probedNode{})
			r.RegisterServices()
			if !r.findSuccessor() {
				t.Error("the node may serve beside the recovered cluster")
			}
		})
	}
}
