package node

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// TestWrongSecretBesideDeadNode checks that a node that is down does not hide why the others refuse
// a new node.
func TestWrongSecretBesideDeadNode(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		said := make(chan string, 1000)
		c := startClusterWith(t, 3, func(i int, o *Options) {
			o.Protection.Secret = "right"
			if i == 0 {
				o.Protection.Secret = "wrong"
				o.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: lines(said)})
			}
		})
		c.stop(2)
		c.stop(0)
		for len(said) > 0 {
			<-said
		}
		c.start(0)
		c.wait("the node logs the refusal as its reason for waiting", func() bool {
			select {
			case line := <-said:
				return strings.Contains(line, "waiting to form or join") && strings.Contains(line, "masterauth")
			default:
				return false
			}
		})
	})
}
