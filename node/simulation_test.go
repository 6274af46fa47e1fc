package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/test/bubble"
	"github.com/quorate/quorate/transport/peer"
)

// testNetwork connects the nodes of a cluster. It is the simulated one inside simulate.
var testNetwork peer.Network = peer.TCP{}

// simulate runs a test of a cluster in simulated time, so that load on the machine cannot cause an
// election. In a build without the tag hooks, the test uses the real clock and network.
func simulate(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	if !simulated.Supported {
		test(t)
		return
	}
	bubble.Run(t, func(t *testing.T) {
		host := bubble.NewHost(t)
		testNetwork = host
		simulated.Route(host)
		simulated.Register(filepath.Clean(os.TempDir()), host)
		test(t)
	})
}
