package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
)

// TestRedirectWithTLS: a slot that has left its group while a command waited for its turn is at another node, and clients with TLS are
// given the port that they can talk to.
func TestRedirectWithTLS(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, func(i int, o *Options) {
			o.Announced = func() slots.Node { return slots.Node{TLSPort: 7001 + i} }
		})
		c.wait("the map has all ports", func() bool {
			for _, node := range c.nodes[0].Map().Nodes {
				if node.TLSPort == 0 {
					return false
				}
			}
			return c.serves()
		})
		m := c.nodes[0].Map()
		other := 0
		for m.Groups[m.Slots[other]].Leader == c.nodes[0].ID() {
			other++
		}
		leader := m.Nodes[m.Groups[m.Slots[other]].Leader]
		for tls, port := range map[bool]int{true: leader.TLSPort, false: leader.Port} {
			w := &resp.Writer{Proto: 2, TLS: tls}
			c.nodes[0].Router.AppendRedirect(w, uint16(other))
			if want := fmt.Sprintf("-MOVED %d 127.0.0.1:%d\r\n", other, port); string(w.Buf) != want || port == 0 {
				t.Errorf("TLS %v: %q, want %q", tls, w.Buf, strings.TrimSpace(want))
			}
		}
	})
}
