package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/quorate/quorate/test/harness"
)

// target is a running system under measurement.
type target interface {
	Name() string
	Start(ctx context.Context) error // returns when it serves
	Stop() error
	// SetDelay sets the one-way delay between the nodes. Call it before Start.
	SetDelay(oneWay time.Duration) error
	// RoundTrip measures the round trip between two nodes. It returns zero without a delay.
	RoundTrip() (time.Duration, error)
	Pids() []int // of all its server processes
	// Shards is the number of nodes that own keys of their own.
	Shards() int
	// Dial connects client i, which uses the keys of shard i modulo Shards.
	Dial(ctx context.Context, i int) (client, error)
	// MaxPipeline is the largest useful batch.
	MaxPipeline() int
	// MaxValueBytes is the size of the largest value that its clients can write.
	MaxValueBytes() int
}

// op is one command: a write or a read of the key at an index of the client's pool.
type op struct {
	write bool
	key   int
}

// client is one connection. Not safe for concurrent use.
type client interface {
	// Use selects the keys and the value for subsequent batches.
	Use(d *dataset)
	// Keys is the size of this client's pool of keys.
	Keys() int
	// Do sends the batch and waits for all its replies. failed counts the
	// commands answered with an error, a missing value, or too few replicas;
	// err means the connection is of no more use.
	Do(batch []op) (failed int, err error)
	// Failure describes the first failed command.
	Failure() string
	Close() error
}

func supports(t target, c cell) bool {
	return c.pipeline <= t.MaxPipeline() && c.size <= t.MaxValueBytes()
}

// isMissing reports whether a target could not start because its program is
// not on this machine.
func isMissing(err error) bool {
	return errors.Is(err, harness.ErrNoBinary) || errors.Is(err, exec.ErrNotFound)
}

func newTarget(name, dir string, portBase int, profile *profiler) (target, error) {
	name = strings.TrimSpace(name)
	c := clustered{name: name, options: harness.Options{Dir: dir, PortBase: portBase}, profile: profile}
	if same, other := strings.CutSuffix(name, "-other"); other {
		if name = same; name == "quorate" {
			name = "quorate-one"
		}
		c.options.Binary = os.Getenv("QUORATE_OTHER_BIN")
		if c.options.Binary == "" || !strings.HasPrefix(name, "quorate") {
			return nil, fmt.Errorf("%s is a target of this server with the program that QUORATE_OTHER_BIN names", c.name)
		}
	}
	always := []string{"--appendonly", "yes", "--appendfsync", "always"}
	switch name {
	case "quorate", "quorate-one", "quorate-lease", "quorate-replicas", "quorate-follower":
		c.options.Args = []string{"--appendfsync", "always", "--save", ""} // as redis-server is started
		t := &quorateTarget{clustered: c}
		if name != "quorate" {
			t.groups = 1
			t.options.Args = append(t.options.Args, "--quorate-initial-groups", "1")
		}
		switch name {
		case "quorate-lease":
			t.options.Args = append(t.options.Args, "--quorate-read-lease", "1000")
		case "quorate-replicas", "quorate-follower":
			t.options.Args = append(t.options.Args, "--quorate-replica-reads", "linearizable")
			return &replicasTarget{quorateTarget: *t, followersOnly: name == "quorate-follower"}, nil
		}
		if c.options.Binary != "" {
			t.options.Args = append(t.options.Args, strings.Fields(os.Getenv("QUORATE_OTHER_ARGS"))...)
		}
		return t, nil
	case "quorate-four":
		c.options.Args = []string{"--appendfsync", "always", "--save", "", "--quorate-initial-groups", "4"}
		return &quorateTarget{clustered: c}, nil
	case "quorate-plain", "quorate-forwarded", "quorate-relayed":
		c.options.Kind, c.options.Args = harness.Quorate{Plain: true}, []string{"--appendfsync", "always", "--save", ""}
		if name == "quorate-relayed" {
			return &relayedTarget{plainTarget: plainTarget{clustered: c}}, nil
		}
		return &plainTarget{clustered: c, forwarded: name == "quorate-forwarded"}, nil
	case "quorate-shards-1", "quorate-shards-2", "quorate-shards-4":
		c.options.Kind, c.options.Args = harness.Quorate{Plain: true}, []string{"--appendfsync", "always", "--save", ""}
		return &shardsTarget{clustered: c, groups: int(name[len(name)-1] - '0')}, nil
	case "quorate-shards-4-strict":
		c.options.Kind = harness.Quorate{Plain: true}
		c.options.Args = []string{"--appendfsync", "always", "--save", "", "--quorate-pipeline-order", "strict"}
		return &shardsTarget{clustered: c, groups: 4}, nil
	case "redis-repl", "redis8-repl", "valkey-repl":
		c.options.Kind, c.options.Args = redisReplicated{harness.Redis{Program: strings.TrimSuffix(name, "repl") + "server"}}, always
		return &redisTarget{clustered: c, wait: true}, nil
	case "redis-aof", "redis8-aof", "valkey-aof":
		c.options.Kind = harness.Redis{Program: strings.TrimSuffix(name, "aof") + "server"}
		c.options.Args, c.options.Nodes = always, 1
		return &redisTarget{clustered: c}, nil
	case "redis-mem":
		c.options.Kind, c.options.Nodes = harness.Redis{}, 1
		return &redisTarget{clustered: c}, nil
	case "quorate-node", "quorate-node-tls", "redis-aof-tls", "redis-mem-tls":
		c.options.Kind, c.options.Nodes = harness.Redis{}, 1
		switch {
		case strings.HasPrefix(name, "quorate"): // a node alone
			c.options.Kind, c.options.Args = harness.Quorate{}, []string{"--appendfsync", "always", "--save", ""}
		case name == "redis-aof-tls":
			c.options.Args = always
		}
		if strings.HasSuffix(name, "-tls") {
			return newTLSTarget(c)
		}
		return &redisTarget{clustered: c}, nil
	case "etcd", "etcd-leader":
		c.options.Kind = etcdKind{}
		return &etcdTarget{clustered: c, leaderOnly: name == "etcd-leader"}, nil
	}
	return nil, fmt.Errorf("unknown target %q; known: %s,valkey-repl,redis8-repl,valkey-aof,redis8-aof,etcd-leader,quorate-four,quorate-relayed,quorate-lease,quorate-replicas,quorate-follower,quorate-node,quorate-plain,quorate-forwarded, and with clients that speak TLS quorate-node-tls,redis-aof-tls,redis-mem-tls", name, defaultTargets)
}

// clustered is what all targets share: a harness cluster.
type clustered struct {
	name    string
	options harness.Options
	cluster *harness.Cluster // nil unless running
	profile *profiler
}

func (c *clustered) Name() string { return c.name }

func (c *clustered) MaxValueBytes() int { return maxValueBytes }

func (c *clustered) SetDelay(oneWay time.Duration) error {
	if c.options.Nodes == 1 {
		return errors.New("it has only one node")
	}
	c.options.Delay = oneWay
	return nil
}

func (c *clustered) RoundTrip() (time.Duration, error) { return c.cluster.RoundTrip() }

func (c *clustered) Start(ctx context.Context) error {
	if err := c.profile.prepare(&c.options); err != nil {
		return err
	}
	cluster, err := harness.Start(ctx, c.options)
	if err == nil {
		c.cluster = cluster
		if isQuorate(c.options) {
			c.profile.watch(cluster)
		}
	}
	return err
}

func (c *clustered) Stop() error {
	if c.cluster == nil {
		return nil
	}
	c.profile.rest()
	return c.cluster.Stop()
}

func (c *clustered) Pids() []int { return c.cluster.Pids() }
