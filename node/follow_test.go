package node

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

// TestFollowNoLeader: a node of a cluster that leads no group gives no file. An empty one would have a replica drop its data.
func TestFollowNoLeader(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("all slots are served", c.serves)
		file, size, err := c.nodes[0].Files.Follow(fsm.File{}, func(*store.Group) {})
		if err != nil || size == 0 {
			t.Fatalf("a leader gives a file of %d bytes, %v", size, err)
		}
		file.Close()
		c.stop(1)
		c.stop(2)
		c.wait("the node without the others leads nothing", func() bool { return len(c.nodes[0].Router.Led()) == 0 })
		if file, _, err := c.nodes[0].Files.Follow(fsm.File{}, func(*store.Group) {}); !errors.Is(err, store.ErrNotLeader) {
			t.Errorf("%v, a file: %t", err, file != nil)
		}
	})
}
