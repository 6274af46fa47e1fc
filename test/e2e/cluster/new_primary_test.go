package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestSlotsForNewMaster gives slots and a replica to a node that took over from a killed primary.
// It keeps both when the former primary returns and becomes its replica.
func TestSlotsForNewMaster(t *testing.T) {
	t.Parallel()
	x := startClusterExercise(t, 7, courseNode)
	x.says("[OK] All 16384 slots covered.", all, yes)
	x.complete([]int{0, 1, 2, 3, 4, 5})
	const keys = 500
	x.write(keys)
	former := x.id(1)
	e2e.Must(t, x.nodes[1].Kill())
	heir := -1
	e2e.Eventually(t, "a replica takes over", func() error {
		m, err := e2e.Leaders(harness.Addr(x.ports[0]))
		for i, port := range x.ports[3:6] {
			for _, addr := range m {
				if addr == harness.Addr(port) {
					heir = 3 + i
					return nil
				}
			}
		}
		return fmt.Errorf("%v, %w", m, err)
	})
	id := x.id(heir)
	x.prints(fmt.Sprintf("redis-cli -p $0 cluster setslot 0 node %s", id), "OK")
	x.says("[OK] New node added correctly.", "redis-cli --cluster add-node 127.0.0.1:$6 127.0.0.1:$0 --cluster-slave --cluster-master-id "+id)
	e2e.Must(t, x.nodes[1].Start())
	x.complete([]int{0, 1, 2, 3, 4, 5, 6})
	x.prints("redis-cli -p $0 get {06S}", fmt.Sprintf("MOVED 0 127.0.0.1:$%d", heir)) // a key of slot 0
	e2e.Eventually(t, "the former master is a replica", func() error {
		for line := range strings.Lines(x.run("redis-cli -p $0 cluster nodes")) {
			if strings.HasPrefix(line, former) && strings.Contains(line, "slave "+id) {
				return nil
			}
		}
		return errors.New("it isn't")
	})
	x.check(keys)
}

// complete waits until each node reports that the cluster tolerates the loss of any one node.
func (x *clusterExercise) complete(nodes []int) {
	x.t.Helper()
	for _, node := range nodes {
		e2e.Eventually(x.t, fmt.Sprintf("node %d finds the cluster complete", node), func() error {
			r, err := e2e.Ask(harness.Addr(x.ports[node]), "CLUSTER", "INFO")
			if err == nil && !strings.Contains(string(r.Str), "quorate_complete:yes") {
				err = fmt.Errorf("%q", r.Str)
			}
			return err
		})
	}
}
