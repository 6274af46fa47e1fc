package node

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// textLog is a log that a test reads.
type textLog struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *textLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *textLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), text)
}

// farApart gives each node of a cluster a machine of its own.
func farApart(log *textLog, adjust func(o *Options)) func(i int, o *Options) {
	net := simnet.New(1)
	return func(i int, o *Options) {
		hosts := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
		o.InitialNodes = nil
		for j, h := range hosts {
			o.InitialNodes = append(o.InitialNodes, Address{Host: h, Port: 1 + j, PeerPort: 17001})
		}
		o.Self, o.Network = o.InitialNodes[i], net.Host(hosts[i])
		o.Logger = hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Info})
		adjust(o)
	}
}

func (c *cluster) setSecret(secret string) {
	c.t.Helper()
	for _, n := range c.nodes {
		if err := n.Security.SetSecret(secret); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) atLevel(l rules.Level) bool {
	return !slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Level() != l })
}

// TestMachinesNeedProof: nodes on different machines form no cluster without a secret, and say why; with one they form it
// at the newest level.
func TestMachinesNeedProof(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		log := &textLog{}
		c := startClusterWith(t, 3, farApart(log, func(*Options) {}))
		c.wait("the reason is in the log", func() bool {
			return log.has("waiting to form or join a cluster") && log.has("set masterauth to the same secret")
		})
		if c.nodes[0].Map().Cluster != "" {
			t.Fatal("a cluster was formed")
		}
		c.setSecret("secret")
		c.wait("the cluster serves", c.serves)
		c.wait("the level is noted", func() bool { return c.atLevel(rules.Newest) })
		if log.has("feature level: level=2") {
			t.Error("the cluster began at an earlier level")
		}
		if err := c.nodes[0].Security.NeedsNoProof(); !errors.Is(err, membership.ErrProofNeededForTest) {
			t.Errorf("doing without a secret: %v", err)
		}
	})
}

// TestUpgradeOverNetwork begins with what nodes of release 0.2.0 leave: a cluster of several machines that proves
// nothing. It serves, and its level rises when a secret is set.
func TestUpgradeOverNetwork(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		log := &textLog{}
		c := startClusterWith(t, 3, farApart(log, func(o *Options) {
			o.Protection.Secret = "only to form it"
			o.MaxLevel = func() rules.Level { return rules.ProvenNodes - 1 }
		}))
		c.wait("the cluster serves", c.serves)
		c.wait("the level is noted", func() bool { return c.atLevel(rules.ProvenNodes - 1) })
		for i := range c.nodes {
			c.stop(i)
			if err := os.Remove(filepath.Join(c.opts[i].Dir, "masterauth.json")); err != nil {
				t.Fatal(err)
			}
			c.opts[i].Protection.Secret, c.opts[i].MaxLevel = "", nil
		}
		for i := range c.nodes {
			c.start(i)
		}
		c.wait("the cluster serves without a secret", c.serves)
		c.wait("the warning", func() bool { return log.has("admitted an unauthenticated node") })
		c.wait("all nodes have reported", func() bool { return c.nodes[0].Releases() != "" && !strings.Contains(c.nodes[0].Releases(), "unknown") })
		time.Sleep(3 * core.ReconcileInterval) // in which the level would rise
		if !c.atLevel(rules.ProvenNodes-1) || c.nodes[0].HighestLevel() != rules.ProvenNodes-1 {
			t.Fatal("the level has risen though nobody can prove anything")
		}
		c.setSecret("secret")
		c.wait("the level rises", func() bool { return c.atLevel(rules.Newest) })
		c.wait("only the secret counts", func() bool { return len(membership.KeyringForTest(&c.nodes[0].Security).Keys()) == 1 })
		c.wait("the cluster serves", c.serves)
	})
}
