package delivery

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestSubscribeWhileNodeIsAway gives node b its first subscriber while it cannot tell node a. That
// subscriber must be disconnected only if a shard's messages may be lost.
func TestSubscribeWhileNodeIsAway(t *testing.T) {
	const outage = 3 * backlogAge
	for name, test := range map[string]struct {
		leadsFor     time.Duration // How long node a remains a shard's primary.
		disconnected bool
	}{
		"a replica":                  {},
		"a primary that is replaced": {leadsFor: 4 * time.Second},
		"a primary that stays long":  {leadsFor: outage - 2*time.Second, disconnected: true},
		"a primary that stays":       {leadsFor: 2 * outage, disconnected: true},
	} {
		for _, hadSubscriber := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				nodes := startIdleNodes(t, "a", "b", "c")
				away, receiver := nodes[0], nodes[1]
				if receiver.left.Store(true); hadSubscriber {
					receiver.hub.Listen()
				}
				away.hub.Publish(Published, []byte("channel"), nil)
				time.Sleep(2 * linger)
				receiver.lead("a")
				replacement := time.AfterFunc(test.leadsFor, func() { receiver.lead("c") })
				defer replacement.Stop()
				away.net.Cut("a", "b")
				away.net.Cut("b", "a")
				receiver.hub.Listen()
				receiver.left.Store(false)
				time.Sleep(outage)
				away.net.Rejoin("a")
				if time.Sleep(2 * ackLimit); receiver.disconnected.Load() != test.disconnected {
					t.Errorf("%s, with an earlier subscriber %t: disconnected is %t", name, hadSubscriber, !test.disconnected)
				}
			})
		}
	}
}

// lead records a node as the shard's primary in this node's slot map.
func (n *testNode) lead(id string) {
	m := n.Map().Clone()
	m.Groups[1].Leader = id
	n.m.Store(m)
}
