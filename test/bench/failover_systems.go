package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// primary is a system whose primary runs as one of our processes.
type primary interface {
	failoverSystem
	Primary() *harness.Process
	PrimaryAddr() string
}

func killPrimary(_ context.Context, s failoverSystem) error { return s.(primary).Primary().Kill() }

func endPrimary(_ context.Context, s failoverSystem) error {
	return s.(primary).Primary().Stop(30 * time.Second)
}

func askFailover(ctx context.Context, s failoverSystem) error {
	_, err := wire.Once(ctx, s.(primary).PrimaryAddr(), failoverReply, "FAILOVER")
	return err
}

func askSentinel(ctx context.Context, s failoverSystem) error {
	_, err := wire.Once(ctx, s.(*redisSystem).sentinels[0], failoverReply, "SENTINEL", "FAILOVER", sentinelName)
	return err
}

// keyNumber keeps the keys of rounds apart.
var keyNumber atomic.Int64

func newKey() string { return fmt.Sprint("failover:", keyNumber.Add(1)) }

// quorateSystem is several nodes, of which the first ones are masters in cluster mode.
type quorateSystem struct {
	*harness.Cluster
	masters int // 0: plain mode
	leader  int
	slot    int // in cluster mode one that the clients write to
}

func openQuorate(kind harness.Kind, nodes, masters int) func(context.Context, options) (failoverSystem, error) {
	return func(ctx context.Context, o options) (failoverSystem, error) {
		c, err := harness.Start(ctx, harness.Options{Kind: kind, Nodes: nodes, Dir: o.dir})
		if err != nil {
			return nil, err
		}
		return &quorateSystem{Cluster: c, masters: masters}, nil
	}
}

// Ready implements failoverSystem: in cluster mode the clients write keys of one node, in plain mode each is at a node of
// its own.
func (s *quorateSystem) Ready(ctx context.Context) (clients []*failoverClient, err error) {
	if s.masters > 0 {
		if err := s.WaitLeaders(ctx, s.Addrs()[:s.masters]...); err != nil {
			return nil, err
		}
		s.leader = (s.leader + 1) % s.masters
		r, err := wire.Once(ctx, s.Addr(0), failoverReply, "CLUSTER", "SLOTS")
		if err != nil {
			return nil, err
		}
		owner, err := slotOwners(r)
		if err != nil {
			return nil, err
		}
		tag := newKey()
		for owner[hashSlot(tag)] != s.Addr(s.leader) {
			tag = newKey()
		}
		s.slot = hashSlot(tag)
		for i := range failoverWriters {
			clients = append(clients, &failoverClient{key: fmt.Sprintf("{%s}%d", tag, i), next: inTurn(s.Addrs()), at: s.Addr(s.leader)})
		}
		return clients, nil
	}
	s.leader = -1
	if !poll.Holds(ctx, failoverLimit, func() bool {
		for i := range s.Len() {
			r, err := wire.Once(ctx, s.Addr(i), failoverReply, "INFO", "quorate")
			if err == nil && strings.Contains(string(r.Str), "group1:state=leader,serving=true") {
				s.leader = i
			}
		}
		return s.leader >= 0
	}) {
		return nil, errors.New("no node leads")
	}
	for i := range failoverWriters {
		clients = append(clients, &failoverClient{key: newKey(), next: inTurn(s.Addrs()), at: s.Addr((s.leader + i) % s.Len())})
	}
	return clients, nil
}

// Primary implements primary.
func (s *quorateSystem) Primary() *harness.Process { return s.Node(s.leader) }

// PrimaryAddr implements primary.
func (s *quorateSystem) PrimaryAddr() string { return s.Addr(s.leader) }

// Mend implements failoverSystem.
func (s *quorateSystem) Mend(ctx context.Context) error {
	if !s.Primary().Running() {
		if err := s.Restart(s.leader); err != nil {
			return err
		}
	}
	err := s.WaitReady(ctx)
	retry.Sleep(ctx, failoverCalm)
	return err
}

// redisSystem is redis-server with a replica, and with three Sentinels unless somebody asks for each change.
type redisSystem struct {
	dir       string
	servers   [2]*harness.Process
	ports     []int
	first     int // which server is the primary
	watchers  []*harness.Process
	sentinels []string
}

const sentinelName = "myprimary"

// openRedis starts them; after is down-after-milliseconds, 0 no Sentinels. Nothing is persisted: what is lost is what
// replication loses.
func openRedis(after time.Duration) func(context.Context, options) (failoverSystem, error) {
	return func(ctx context.Context, o options) (_ failoverSystem, err error) {
		binary, err := harness.Redis{}.Binary()
		if err != nil {
			return nil, err
		}
		s := &redisSystem{}
		if s.dir, err = os.MkdirTemp(o.dir, "quorate-failover-"); err != nil {
			return nil, err
		}
		defer func() {
			if err != nil {
				err = errors.Join(err, s.Stop())
			}
		}()
		if s.ports, err = harness.FreePorts(5, 0); err != nil {
			return nil, err
		}
		kind := redisReplicated{}
		for i := range s.servers {
			dir := filepath.Join(s.dir, "redis"+strconv.Itoa(i))
			s.servers[i] = harness.NewProcess("redis"+strconv.Itoa(i), dir, binary, kind.Args(harness.Addrs(s.ports), i, dir)...)
			if err := s.servers[i].Start(); err != nil {
				return nil, err
			}
		}
		if err := s.await(ctx, "replica", func() bool { return kind.Ready(ctx, s.addr(0)) == nil && s.replicates(ctx) }); err != nil {
			return nil, err
		}
		if after == 0 {
			return s, nil
		}
		for i, port := range s.ports[2:] {
			dir := filepath.Join(s.dir, "sentinel"+strconv.Itoa(i))
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return nil, err
			}
			conf := fmt.Sprintf("port %d\nbind 127.0.0.1\ndir %s\nsentinel monitor %s 127.0.0.1 %d 2\nsentinel down-after-milliseconds %s %d\nsentinel failover-timeout %s 60000\n",
				port, dir, sentinelName, s.ports[0], sentinelName, after.Milliseconds(), sentinelName)
			path := filepath.Join(dir, "sentinel.conf")
			if err := os.WriteFile(path, []byte(conf), 0o600); err != nil {
				return nil, err
			}
			p := harness.NewProcess("sentinel"+strconv.Itoa(i), dir, binary, path, "--sentinel")
			s.watchers, s.sentinels = append(s.watchers, p), append(s.sentinels, harness.Addr(port))
			if err := p.Start(); err != nil {
				return nil, err
			}
		}
		return s, s.await(ctx, "Sentinels", func() bool { return s.watched(ctx) })
	}
}

func (s *redisSystem) addr(i int) string { return harness.Addr(s.ports[i]) }

func (s *redisSystem) await(ctx context.Context, what string, so func() bool) error {
	if !poll.Holds(ctx, failoverReply, so) {
		return fmt.Errorf("%s not ready", what)
	}
	return nil
}

// replicates finds the primary and reports whether the other server follows it.
func (s *redisSystem) replicates(ctx context.Context) bool {
	for i := range s.servers {
		r, err := wire.Once(ctx, s.addr(i), failoverReply, "INFO", "replication")
		if err == nil && strings.Contains(string(r.Str), "role:master") && strings.Contains(string(r.Str), "state=online") {
			s.first = i
			return true
		}
	}
	return false
}

// watched reports whether every Sentinel knows the others and the replica.
func (s *redisSystem) watched(ctx context.Context) bool {
	for _, addr := range s.sentinels {
		r, err := wire.Once(ctx, addr, failoverReply, "SENTINEL", "MASTER", sentinelName)
		if err != nil {
			return false
		}
		fields := r.Strings()
		for i := 0; i+1 < len(fields); i += 2 {
			if fields[i] == "num-slaves" && fields[i+1] != "1" || fields[i] == "num-other-sentinels" && fields[i+1] != "2" || fields[i] == "flags" && fields[i+1] != "master" {
				return false
			}
		}
		r, err = wire.Once(ctx, addr, failoverReply, "SENTINEL", "REPLICAS", sentinelName)
		if err != nil || !strings.Contains(string(r.Raw), "master-link-status\r\n$2\r\nok\r\n") {
			return false
		}
	}
	return true
}

// Ready implements failoverSystem.
func (s *redisSystem) Ready(ctx context.Context) (clients []*failoverClient, err error) {
	if err := s.await(ctx, "replica", func() bool { return s.replicates(ctx) }); err != nil {
		return nil, err
	}
	for range failoverWriters {
		next := inTurn([]string{s.addr(0), s.addr(1)})
		if len(s.sentinels) > 0 {
			next = s.asking()
		}
		clients = append(clients, &failoverClient{key: newKey(), next: next, at: s.addr(s.first)})
	}
	return clients, nil
}

// asking has a client ask the Sentinels, one after the other.
func (s *redisSystem) asking() func(context.Context, string) string {
	n := 0
	return func(ctx context.Context, _ string) string {
		n++
		r, err := wire.Once(ctx, s.sentinels[n%len(s.sentinels)], failoverReply, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", sentinelName)
		if err != nil || len(r.Elems) != 2 {
			return ""
		}
		return string(r.Elems[0].Str) + ":" + string(r.Elems[1].Str)
	}
}

// Primary implements primary.
func (s *redisSystem) Primary() *harness.Process { return s.servers[s.first] }

// PrimaryAddr implements primary.
func (s *redisSystem) PrimaryAddr() string { return s.addr(s.first) }

// Mend implements failoverSystem. With Sentinels each round has a system of its own.
func (s *redisSystem) Mend(ctx context.Context) error {
	retry.Sleep(ctx, failoverCalm)
	return nil
}

// Stop implements failoverSystem.
func (s *redisSystem) Stop() error {
	var errs []error
	for _, p := range append(s.watchers, s.servers[:]...) {
		if p != nil {
			errs = append(errs, p.Kill())
		}
	}
	return errors.Join(append(errs, os.RemoveAll(s.dir))...)
}
