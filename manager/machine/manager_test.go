package machine

import (
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/test/ports"
)

// TestEndOnTheWay checks that a manager that is stopped while joining a cluster shuts down, even if
// its peer server starts afterward.
func TestEndOnTheWay(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	m, err := Open(Options{Dir: t.TempDir(), Program: program, Log: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	free, err := ports.Free(1, 0)
	if err != nil {
		t.Fatal(err)
	}
	c := clustertest.New(t, 1)
	c.Set(t, func(s *state.State) { s.Machines[1].PortOffset = free[0] - ManagerPort })
	m.cluster.Store(c.Cluster)
	m.stop()
	if err := m.peerServer.serve(m.Figures()); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { // Ends with the manager's goroutines.
		defer close(ended)
		m.wg.Wait()
	}()
	select {
	case <-ended:
		m.Close()
	case <-time.After(shutdownTimeout):
		t.Fatal("it still answers")
	}
}
