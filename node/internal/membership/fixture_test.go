package membership

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// The modes of a test node.
var (
	clusterMode = core.Options{Cluster: true}
	plainMode   = core.Options{Cluster: true, Plain: true}
)

// testID returns a node or cluster ID that sorts like i.
func testID(i int) string { return fmt.Sprintf("%040x", i) }

// testNode describes node i on a simulated network.
func testNode(i int) *slots.Node {
	return &slots.Node{ID: testID(i), Host: fmt.Sprint("n", i), Port: 6379, PeerPort: 16379}
}

// ownCluster is the ID of the cluster in testMap.
var ownCluster = testID(100)

// testMap returns the map of a cluster whose nodes are numbered from 1.
func testMap(t *testing.T, nodes, shards int, level rules.Level) *slots.Map {
	t.Helper()
	var all []*slots.Node
	for i := range nodes {
		all = append(all, testNode(i+1))
	}
	m, err := slots.Found(ownCluster, all, shards)
	must(t, err)
	m.Level = level
	return m
}

// testCore returns node 1 with a fixed slot map, and the simulated network that it is on. It runs
// no Raft group, so a change that passes all guards fails with core.ErrNoCluster.
func testCore(t *testing.T, o core.Options, m *slots.Map) (core.MapWriter, *simnet.Net) {
	t.Helper()
	network, self := simnet.New(1), testNode(1)
	o.Dir, o.LogStore, o.Network = t.TempDir(), datadir.LogShared, network.Host(self.Host)
	o.Self = core.Address{Host: self.Host, Port: self.Port, PeerPort: self.PeerPort}
	o.Fatal = func(err error) { t.Error(err) }
	n, mode := core.NewCore(o), "plain"
	if n.ClusterMode() {
		mode = "cluster"
	}
	must(t, n.LoadIdentity(mode))
	id := n.Identity()
	id.Node, id.Cluster, id.Version = self.ID, m.Cluster, rules.OrFirst(m.Level)
	n.TakeIdentity(&id)
	n.Initialize(nil)
	*n.Map() = *m // No other goroutine has seen the map yet.
	n.Mux = testMux(t, network, 1)
	t.Cleanup(func() { n.EndTasks() })
	return core.MapWriter{Core: n}, network
}

// testKeys returns the keyring of all test nodes.
func testKeys() *peer.Keyring { return peer.NewKeyring(peer.Key{1}) }

// testMux opens the peer port of node i.
func testMux(t *testing.T, network *simnet.Net, i int) *peer.Mux {
	t.Helper()
	node := testNode(i)
	mux, err := peer.Open(peer.Options{Addr: node.PeerAddr(), NodeID: node.ID, Network: network.Host(node.Host), Keys: testKeys()})
	must(t, err)
	t.Cleanup(func() { _ = mux.Close() })
	return mux
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func encode(t *testing.T, v any) []byte {
	t.Helper()
	text, err := json.Marshal(v)
	must(t, err)
	return text
}

// wantError checks that err contains want, or that it is nil if want is empty.
func wantError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got error %v, want %q", name, err, want)
	}
}
