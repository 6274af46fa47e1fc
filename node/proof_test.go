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

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport/peer"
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
			o.InitialNodes = append(o.InitialNodes, Address{h, 1 + j, 17001})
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
	if err := c.nodes[0].Security.NeedsNoProof(); !errors.Is(err, errProofNeededForTest) {
		t.Errorf("doing without a secret: %v", err)
	}
}

// TestUpgradeOverNetwork begins with what nodes of release 0.2.0 leave: a cluster of several machines that proves
// nothing. It serves, and its level rises when a secret is set.
func TestUpgradeOverNetwork(t *testing.T) {
	t.Parallel()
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
	time.Sleep(3 * reconcileEvery) // in which the level would rise
	if !c.atLevel(rules.ProvenNodes-1) || c.nodes[0].HighestLevel() != rules.ProvenNodes-1 {
		t.Fatal("the level has risen though nobody can prove anything")
	}
	c.setSecret("secret")
	c.wait("the level rises", func() bool { return c.atLevel(rules.Newest) })
	c.wait("only the secret counts", func() bool { return len(keyringForTest(&c.nodes[0].Security).Keys()) == 1 })
	c.wait("the cluster serves", c.serves)
}

// TestSecretFile: what a node accepts after a start, by what it knew before.
func TestSecretFile(t *testing.T) {
	t.Parallel()
	a, b, none := peer.Key{1}, peer.Key{2}, peer.Key{}
	for name, c := range map[string]struct {
		before []peer.Key // nil: there is no file
		member bool
		now    peer.Key
		want   []peer.Key
	}{
		"a new node":                     {nil, false, a, []peer.Key{a}},
		"a member of an earlier release": {nil, true, a, []peer.Key{a, none}},
		"no change":                      {[]peer.Key{a}, true, a, []peer.Key{a}},
		"another secret":                 {[]peer.Key{a}, true, b, []peer.Key{b, a}},
		"in the middle of a change":      {[]peer.Key{b, a}, true, b, []peer.Key{b, a}},
		"back again":                     {[]peer.Key{b, a}, true, a, []peer.Key{a, b}},
		"no secret any more":             {[]peer.Key{a}, true, none, []peer.Key{none, a}},
		"not yet a member":               {[]peer.Key{a}, false, b, []peer.Key{b}},
	} {
		dir := t.TempDir()
		s := &secrets{path: filepath.Join(dir, "masterauth.json")}
		if c.before != nil {
			if err := s.save(c.before); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // the second start finds what the first has left
			got, err := loadSecrets(dir, c.now, c.member, hclog.NewNullLogger())
			if err != nil || !slices.Equal(got.ring().Keys(), c.want) {
				t.Errorf("%s: %v, %v", name, got, err)
			}
		}
		info, err := os.Stat(s.path)
		if err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, info.Mode(), err)
		}
		if err := os.WriteFile(s.path, []byte(`{"keys": ["no key"]}`), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := loadSecrets(dir, c.now, c.member, hclog.NewNullLogger()); err != nil || !slices.Equal(got.ring().Keys(), []peer.Key{c.now}) {
			t.Errorf("%s, from a damaged file: %v, %v", name, got, err)
		}
	}
}

// TestReminder: a former secret is named in the log after a moment, when those that need it change, and now and then.
func TestReminder(t *testing.T) {
	t.Parallel()
	var r reminder
	now := time.Now()
	for _, step := range []struct {
		after time.Duration
		who   string
		want  bool
	}{
		{0, "a, b", false}, {time.Second, "a, b", false}, {secretPatience, "a, b", true}, {time.Second, "a, b", false},
		{time.Second, "b", true}, {secretReminder - time.Second, "b", false}, {time.Second, "b", true},
	} {
		now = now.Add(step.after)
		if got := r.due(step.who, now); got != step.want {
			t.Errorf("%v later, for %s: %v", step.after, step.who, got)
		}
	}
}
