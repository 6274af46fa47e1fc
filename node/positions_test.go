package node

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/poll"
)

func TestPositionOfReaddedReplica(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startPlainNodes(t)
		n, other := c.nodes[0], c.nodes[1]
		m, p := n.Map().Clone(), Position{Node: other.ID(), Group: 99}
		m.Groups[p.Group] = &slots.Group{ID: p.Group, Members: []string{p.Node}, Removed: []string{p.Node}}
		other.core.Mux.HandleInline(core.SvcStatus, func(from string, req, dst []byte) []byte {
			if binary.BigEndian.Uint32(req) == slots.GroupNumber(p.Group, 2) {
				return append(dst, make([]byte, 24)...)
			}
			return other.serveStatus(from, req, dst)
		})
		poll.True(t, 20*time.Second, "the position", func() bool { return len(n.Status.Positions(m, []Position{p})) == 1 })
	})
}
