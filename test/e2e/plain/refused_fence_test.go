package plain

import (
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestRefusedFenceStopsPipeline checks that the commands after a refused FENCE with MULTI do not run,
// also if the pipeline has had the same command before.
func TestRefusedFenceStopsPipeline(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartStandalone(t)
		conn := e2e.DialNode(t, c, 0)
		pipeline := [][]string{{"WATCH", "k"}, {"SET", "k", "before"}, {"FENCE", "lease", "1", "MULTI"}, {"SET", "k", "unfenced"}, {"EXEC"}}
		for _, command := range pipeline {
			conn.Send(command...)
		}
		e2e.Must(t, conn.Flush())
		for range pipeline {
			_, err := conn.Receive()
			e2e.Must(t, err)
		}
		expectRaw(t, conn, "$6\r\nbefore\r\n", "GET", "k")
	})
}
