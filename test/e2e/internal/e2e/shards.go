package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// Leaders returns the primary of each slot range, according to the node at addr.
func Leaders(addr string) (map[[2]int]string, error) {
	r, err := Ask(addr, "CLUSTER", "SLOTS")
	if err != nil {
		return nil, err
	}
	out := map[[2]int]string{}
	for _, e := range r.Elems {
		if len(e.Elems) < 3 || len(e.Elems[2].Elems) < 2 {
			return nil, fmt.Errorf("CLUSTER SLOTS of %s: %q", addr, r.Raw)
		}
		first, _ := e.Elems[0].Int()
		last, _ := e.Elems[1].Int()
		port, _ := e.Elems[2].Elems[1].Int()
		out[[2]int{int(first), int(last)}] = string(e.Elems[2].Elems[0].Str) + ":" + strconv.FormatInt(port, 10)
	}
	return out, nil
}

// Shard is a slot range and the node that is its primary in a healthy cluster.
type Shard struct {
	Node        int // index in the cluster
	First, Last int
}

// Holds reports whether a key belongs to the shard.
func (h Shard) Holds(key string) bool {
	s := int(hashslot.Of([]byte(key)))
	return h.First <= s && s <= h.Last
}

// Key returns the n-th key that has the given prefix and belongs to the shard.
func (h Shard) Key(prefix string, n int) string {
	for salt := 0; ; salt++ {
		if k := fmt.Sprintf("%s:%d:%d", prefix, n, salt); h.Holds(k) {
			return k
		}
	}
}

// Shards waits until each node leads its preferred shard, and returns the shards indexed by node.
func Shards(t *testing.T, c *harness.Cluster) []Shard {
	t.Helper()
	out := make([]Shard, c.Len())
	Eventually(t, "each node leads one group", func() error {
		var before map[[2]int]string
		for i := range c.Len() {
			m, err := Leaders(c.Addr(i))
			if err != nil {
				return err
			}
			if before != nil && fmt.Sprint(m) != fmt.Sprint(before) {
				return fmt.Errorf("the nodes disagree: %v and %v", before, m)
			}
			before = m
		}
		seen, bySlot := map[int]bool{}, map[int]string{}
		for run, addr := range before {
			bySlot[run[0]] = addr
			i := c.Index(addr)
			if i < 0 || seen[i] {
				return fmt.Errorf("leaders are %v", before)
			}
			seen[i] = true
			out[i] = Shard{i, run[0], run[1]}
		}
		if len(seen) != c.Len() {
			return fmt.Errorf("leaders are %v", before)
		}
		if err := CheckPreferredLeaders(c.Addr(0)); err != nil {
			return err
		}
		return c.Settled(t.Context(), bySlot)
	})
	return out
}

// CheckPreferredLeaders returns an error if a shard is not led by its preferred node. Counting
// leaders is not enough, because two nodes may lead each other's shards.
func CheckPreferredLeaders(addr string) error {
	r, err := wire.Once(context.Background(), addr, ReplyTimeout, "CLUSTER", "STATE")
	if err != nil || r.IsError() {
		return err // Early releases lack this command.
	}
	var state struct {
		Groups []struct {
			ID                uint32
			Preferred, Leader string
		}
	}
	if err := json.Unmarshal(r.Str, &state); err != nil {
		return err
	}
	for _, g := range state.Groups {
		if g.ID != 0 && g.Preferred != g.Leader {
			return fmt.Errorf("group %d is led by %q and wanted by %q", g.ID, g.Leader, g.Preferred)
		}
	}
	return nil
}

// LeaderOf waits until a server in plain mode has a primary, and returns its index.
func LeaderOf(t *testing.T, c *harness.Cluster) (leader int) {
	t.Helper()
	Eventually(t, "a node leads", func() error {
		for i := range c.Len() {
			if info, err := Ask(c.Addr(i), "INFO", "quorate"); err == nil && strings.Contains(string(info.Str), "group1:state=leader,serving=true") {
				leader = i
				return nil
			}
		}
		return errors.New("none does")
	})
	return leader
}

// Members returns the nodes in CLUSTER STATE, keyed by address.
func Members(addr string) (map[string]node.NodeState, error) {
	r, err := Ask(addr, "CLUSTER", "STATE")
	if err != nil {
		return nil, err
	}
	var s node.State
	if err := json.Unmarshal(r.Str, &s); err != nil {
		return nil, err
	}
	all := map[string]node.NodeState{}
	for _, n := range s.Nodes {
		all[n.Address] = n
	}
	return all, nil
}

// GroupInfo returns the fields of each Raft group in INFO quorate, keyed by group name.
func GroupInfo(addr string) (map[string]map[string]string, error) {
	r, err := Ask(addr, "INFO", "quorate")
	if err != nil {
		return nil, err
	}
	out := map[string]map[string]string{}
	for line := range strings.Lines(string(r.Str)) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if !ok || !strings.HasPrefix(name, "group") {
			continue
		}
		out[name] = map[string]string{}
		for f := range strings.SplitSeq(value, ",") {
			k, v, _ := strings.Cut(f, "=")
			out[name][k] = v
		}
	}
	return out, nil
}

// AwaitEqualReplicas waits until every group has the same applied index and chain
// on all nodes, and DEBUG DIGEST is the same everywhere.
func AwaitEqualReplicas(t *testing.T, c *harness.Cluster) {
	t.Helper()
	Eventually(t, "all replicas are equal", func() error {
		var first map[string]map[string]string
		for i := range c.Len() {
			g, err := GroupInfo(c.Addr(i))
			if err != nil {
				return err
			}
			data := 0
			for name := range g {
				if name != "group0" {
					data++
				}
			}
			if data != c.Len() {
				return fmt.Errorf("%s has replicas of %d groups: %v", c.Addr(i), data, g)
			}
			if first == nil {
				first = g
			}
			for name, want := range first {
				got := g[name]
				if got["applied"] != want["applied"] || got["chain"] != want["chain"] {
					return fmt.Errorf("%s of %s is %v, of %s %v", name, c.Addr(i), got, c.Addr(0), want)
				}
				if got["applied"] == "" || got["chain"] == "" {
					return fmt.Errorf("%s of %s lacks figures: %v", name, c.Addr(i), got)
				}
			}
		}
		digest := ""
		for i := range c.Len() {
			r, err := Ask(c.Addr(i), "DEBUG", "DIGEST")
			if err != nil {
				return err
			}
			if d := string(r.Str); digest == "" {
				digest = d
			} else if d != digest {
				return fmt.Errorf("digest of %s is %s, of %s %s", c.Addr(i), d, c.Addr(0), digest)
			}
		}
		return nil
	})
}

// Digest returns the result of DEBUG DIGEST. Its timeout allows for large data sets.
func Digest(t *testing.T, addr string) string {
	t.Helper()
	r, err := wire.Once(context.Background(), addr, 5*time.Minute, "DEBUG", "DIGEST")
	Must(t, err)
	return string(r.Str)
}

// AwaitDigest waits until every given node has the wanted digest. DEBUG DIGEST covers a node's
// local data, which lags on a follower, especially after a restart.
func AwaitDigest(t *testing.T, want string, addrs ...string) {
	t.Helper()
	for _, a := range addrs {
		Eventually(t, a+" has the same data", func() error {
			if got := Digest(t, a); got != want {
				return fmt.Errorf("digest %s, want %s", got, want)
			}
			return nil
		})
	}
}
