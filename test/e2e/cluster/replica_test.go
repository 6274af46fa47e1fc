package cluster

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// flags returns a node's flags in CLUSTER NODES of another ("master", "slave" or "master,fail"),
// and whether it has slots.
func flags(addr, of string) (string, error) {
	r, err := e2e.Ask(addr, "CLUSTER", "NODES")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(r.Str)) {
		if f := strings.Fields(line); len(f) >= 8 && strings.HasPrefix(f[1], of+"@") {
			return strings.TrimPrefix(f[2], "myself,") + map[bool]string{true: " with slots"}[len(f) > 8], nil
		}
	}
	return "", fmt.Errorf("%s isn't listed: %s", of, r.Str)
}

// TestReplicaLeads checks that a replica assigned by redis-cli leads while its primary is down, and
// replaces it permanently after CLUSTER FAILOVER. No key moves.
func TestReplicaLeads(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Created{Replicas: 1}, Nodes: 6})
	e2e.Must(t, c.WaitLeaders(t.Context(), c.Addrs()[:3]...))
	master, other := c.Addr(0), c.Addr(1)
	whole(t, master, c.Len())
	listed := e2e.Reply(t, master, "CLUSTER", "REPLICAS", e2e.Text(t, master, "CLUSTER", "MYID")).Strings()
	if len(listed) != 1 {
		t.Fatalf("the first master has the replicas %q", listed)
	}
	replica, _, _ := strings.Cut(strings.Fields(listed[0])[1], "@")
	key := e2e.Shard{Node: 0, First: 0, Last: 5460}.Key("replica", 1)
	e2e.Text(t, master, "SET", key, "there")
	roles := func(when, ofMaster, ofReplica string) {
		t.Helper()
		e2e.Eventually(t, when, func() error {
			for _, addr := range []string{other, replica, master} {
				if addr == master && !c.Node(0).Running() {
					continue
				}
				m, err := flags(addr, master)
				if err != nil {
					return err
				}
				r, err := flags(addr, replica)
				if err != nil || m != ofMaster || r != ofReplica {
					return fmt.Errorf("%s says that the first master is %q and its replica %q (%v)", addr, m, r, err)
				}
			}
			return nil
		})
	}
	refused := func(want string, addr string, args ...string) {
		t.Helper()
		if r, _ := e2e.Ask(addr, append([]string{"CLUSTER", "FAILOVER"}, args...)...); string(r.Str) != want {
			t.Errorf("CLUSTER FAILOVER %q: %q, want %q", args, r.Str, want)
		}
	}
	const toReplica = "ERR You should send CLUSTER FAILOVER to a replica"
	refused(toReplica, master)
	refused(toReplica, master, "FORCE")
	refused("ERR syntax error", replica, "NOW")

	e2e.Must(t, c.Kill(0))
	roles("its replica leads in its place", "master,fail", "master with slots")
	if got := e2e.Text(t, replica, "GET", key); got != "there" {
		t.Errorf("the key is %q", got)
	}
	refused(toReplica, replica)
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(context.Background()))
	roles("the master leads again", "master with slots", "slave")

	e2e.Text(t, replica, "CLUSTER", "FAILOVER")
	roles("they have changed places", "slave", "master with slots")
	e2e.Text(t, master, "CLUSTER", "FAILOVER", "TAKEOVER")
	roles("and back", "master with slots", "slave")

	e2e.Must(t, c.Kill(0))
	roles("its replica leads again", "master,fail", "master with slots")
	e2e.Text(t, replica, "CLUSTER", "FAILOVER", "FORCE")
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(context.Background()))
	roles("for good", "slave", "master with slots")
	if got := e2e.Text(t, replica, "GET", key); got != "there" {
		t.Errorf("the key is %q", got)
	}
}

// TestReplicaAnswersAtOnce checks that a replica's replies include the writes that its primary has
// just acknowledged. This holds for the first client that sends READONLY, and for keyless commands
// (DBSIZE, SCAN, KEYS) without READONLY.
func TestReplicaAnswersAtOnce(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Created{Replicas: 1}, Nodes: 6})
	e2e.Must(t, c.WaitLeaders(t.Context(), c.Addrs()[:3]...))
	master := c.Addr(0)
	listed := e2e.Reply(t, master, "CLUSTER", "REPLICAS", e2e.Text(t, master, "CLUSTER", "MYID")).Strings()
	if len(listed) != 1 {
		t.Fatalf("the first master has the replicas %q", listed)
	}
	replica, _, _ := strings.Cut(strings.Fields(listed[0])[1], "@")
	e2e.Eventually(t, "the replica follows", func() error {
		if role := e2e.Reply(t, replica, "ROLE"); !strings.Contains(string(role.Raw), "connected") {
			return fmt.Errorf("it says %q", role.Raw)
		}
		return nil
	})
	group := regexp.MustCompile(`(?m)^(group[1-9]\d*):state=(leader|follower),.*,(chain=[0-9a-f]+)`)
	if here := e2e.Text(t, replica, "INFO", "quorate"); !group.MatchString(here) {
		t.Errorf("it says that it follows, and has no group: %s", here)
	}
	// The replica may still be syncing. Wait without a read, which would count as the first client.
	e2e.Eventually(t, "the replica has what the group has", func() error {
		here := e2e.Text(t, replica, "INFO", "quorate")
		for _, g := range group.FindAllStringSubmatch(e2e.Text(t, master, "INFO", "quorate"), -1) {
			if g[2] == "leader" && slices.ContainsFunc(group.FindAllStringSubmatch(here, -1), func(o []string) bool { return o[1] == g[1] && o[3] == g[3] }) {
				return nil
			}
		}
		return fmt.Errorf("it has %s", here)
	})
	// By default, a replica asks its primary only for this long after its first READONLY.
	const catchesUpFor = 200 * time.Millisecond
	var firstReader time.Time
	for i := range 5 {
		key, value := e2e.Shard{Node: 0, First: 0, Last: 5460}.Key("read", 0), fmt.Sprint("value", i)
		c, err := wire.Dial(t.Context(), replica, 15*time.Second)
		e2e.Must(t, err)
		e2e.Text(t, master, "SET", key, value)
		if i == 0 {
			firstReader = time.Now()
		}
		_, err = c.Do("READONLY")
		e2e.Must(t, err)
		r, err := c.Do("GET", key)
		e2e.Must(t, errors.Join(err, c.Close()))
		if took := time.Since(firstReader); took > catchesUpFor {
			if i == 0 {
				flaky.Errorf(t, "the first read took %v, so the replica need not have caught up", took)
			}
			break
		}
		if string(r.Str) != value {
			t.Errorf("the replica has %q, want %s", r.Raw, value)
		}
	}
	e2e.Text(t, master, "DEL", e2e.Shard{Node: 0, First: 0, Last: 5460}.Key("read", 0))
	for i := range 40 {
		e2e.Text(t, master, "SET", e2e.Shard{Node: 0, First: 0, Last: 5460}.Key("counted", i), "there")
		if got, ok := e2e.Reply(t, replica, "DBSIZE").Int(); !ok || got != int64(i+1) {
			t.Fatalf("after %d writes the replica has %d keys", i+1, got)
		}
	}
	drawn := map[string]bool{}
	for range 20 {
		drawn[e2e.Text(t, replica, "RANDOMKEY")] = true
	}
	if len(drawn) == 1 {
		t.Errorf("RANDOMKEY at the replica is always the same of 40 keys: %v", drawn)
	}
}
