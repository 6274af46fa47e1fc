package plain

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// startAsSentinels starts three nodes in plain mode with their HTTP ports enabled.
func startAsSentinels(t *testing.T) *harness.Cluster {
	t.Helper()
	return startSentinelNodes(t, 3)
}

func startSentinelNodes(t *testing.T, nodes int) *harness.Cluster {
	t.Helper()
	base, err := harness.PagesBase(nodes)
	e2e.Must(t, err)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: nodes, PortBase: base, Args: harness.PagesArg})
	e2e.Eventually(t, "all nodes know each other as Sentinels", func() error {
		for i := range c.Len() {
			if r, err := e2e.Ask(c.PagesAddr(i), "SENTINEL", "SENTINELS", "mymaster"); err != nil || len(r.Elems) != nodes-1 {
				return fmt.Errorf("%s: %q %v", c.PagesAddr(i), r.Raw, err)
			}
		}
		return nil
	})
	return c
}

// masterAt returns the node that another one names as the master.
func masterAt(t *testing.T, c *harness.Cluster, node int) int {
	t.Helper()
	i := -1
	e2e.Eventually(t, "there is a master", func() error {
		r, err := e2e.Ask(c.PagesAddr(node), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
		if err == nil {
			if i = c.Index(strings.Join(r.Strings(), ":")); i < 0 {
				err = fmt.Errorf("%q is no node", r.Raw)
			}
		}
		return err
	})
	return i
}

// event waits for a message to a subscriber of all channels and returns its text.
func event(t *testing.T, conn *wire.Conn, channel, about string) string {
	t.Helper()
	for {
		r, err := conn.Receive()
		if err != nil {
			t.Fatalf("no %s about %s: %v", channel, about, err)
		}
		if len(r.Elems) == 4 && string(r.Elems[2].Str) == channel && strings.Contains(string(r.Elems[3].Str), about) {
			return string(r.Elems[3].Str)
		}
	}
}

// TestSentinelFailover checks that subscribers on any node receive events for a new leader, a
// failed node and its return.
func TestSentinelFailover(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	c := startAsSentinels(t)
	place := func(i int) string { return strings.Replace(c.Addr(i), ":", " ", 1) }
	listen := func(i int) *wire.Conn {
		conn, err := wire.Dial(context.Background(), c.PagesAddr(i), e2e.Timeout)
		e2e.Must(t, err)
		t.Cleanup(func() { conn.Close() })
		_, err = conn.Do("PSUBSCRIBE", "*")
		e2e.Must(t, err)
		return conn
	}
	old := masterAt(t, c, 0)
	ears := []*wire.Conn{listen(0), listen(1), listen(2)}

	// Request a failover through a follower. The old leader remains a follower.
	if r := e2e.Reply(t, c.Addr((old+1)%3), "SENTINEL", "FAILOVER", "mymaster"); string(r.Raw) != "+OK\r\n" {
		t.Errorf("FAILOVER: %q", r.Raw)
	}
	next := -1
	for _, ear := range ears {
		text := event(t, ear, "+switch-master", "mymaster ")
		words := strings.Fields(text)
		if next = c.Index(strings.Join(words[len(words)-2:], ":")); next < 0 || next == old || text != "mymaster "+place(old)+" "+place(next) {
			t.Fatalf("+switch-master %s", text)
		}
	}
	for i := range 3 {
		if got := masterAt(t, c, i); got != next {
			t.Errorf("node %d names %d as the master, want %d", i, got, next)
		}
		want := "slave"
		if i == next {
			want = "master"
		}
		if r := e2e.Reply(t, c.Addr(i), "ROLE"); string(r.Elems[0].Str) != want {
			t.Errorf("node %d has the role %q, want %s", i, r.Raw, want)
		}
	}

	// Cause a failover by killing the leader.
	e2e.Must(t, c.Kill(next))
	witness := (next + 1) % 3
	if text, want := event(t, ears[witness], "+odown", "master"), "master mymaster "+place(next)+" #quorum 2/2"; text != want {
		t.Errorf("+odown %s, want %s", text, want)
	}
	text := event(t, ears[witness], "+switch-master", "mymaster ")
	third := masterAt(t, c, witness)
	if want := "mymaster " + place(next) + " " + place(third); text != want {
		t.Errorf("+switch-master %s, want %s", text, want)
	}
	replica := fmt.Sprintf("slave %s %s @ mymaster %s", c.Addr(next), place(next), place(third))
	if text := event(t, ears[witness], "+sdown", c.Addr(next)); text != replica {
		t.Errorf("+sdown %s, want %s", text, replica)
	}
	r := e2e.Reply(t, c.PagesAddr(witness), "SENTINEL", "REPLICAS", "mymaster")
	flags := map[string]string{}
	for _, e := range r.Elems {
		f := e.Strings()
		flags[f[1]] = f[slices.Index(f, "flags")+1]
	}
	if flags[c.Addr(next)] != "s_down,slave,disconnected" || flags[c.Addr(3-next-third)] != "slave" {
		t.Errorf("flags of the replicas: %q", flags)
	}
	e2e.Must(t, c.Restart(next))
	if text := event(t, ears[witness], "-sdown", c.Addr(next)); text != replica {
		t.Errorf("-sdown %s, want %s", text, replica)
	}

	// A node that is cut off from the majority reports no primary.
	for i := range 3 {
		if i != witness {
			e2e.Must(t, c.Kill(i))
		}
	}
	e2e.Eventually(t, "a node alone names no master", func() error {
		r, err := e2e.Ask(c.PagesAddr(witness), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
		if err == nil && string(r.Raw) != "*-1\r\n" {
			err = fmt.Errorf("%q", r.Raw)
		}
		return err
	})
	if _, err := e2e.Ask(c.PagesAddr(witness), "SENTINEL", "MASTER", "mymaster"); err == nil || !strings.Contains(err.Error(), "TRYAGAIN") {
		t.Errorf("MASTER must fail, so that node-redis asks the next Sentinel: %v", err)
	}
	if _, err := e2e.Ask(c.PagesAddr(witness), "SENTINEL", "CKQUORUM", "mymaster"); err == nil || !strings.Contains(err.Error(), "NOQUORUM 1 usable Sentinels.") {
		t.Errorf("CKQUORUM: %v", err)
	}
	if _, err := e2e.Ask(c.PagesAddr(witness), "SENTINEL", "FAILOVER", "mymaster"); err == nil || !strings.Contains(err.Error(), "NOGOODSLAVE") {
		t.Errorf("FAILOVER: %v", err)
	}
}

// realSentinel starts a redis-server with two replicas and two Sentinels, and returns the address
// of one Sentinel.
func realSentinel(t *testing.T) string {
	t.Helper()
	program := e2e.Tool(t, "redis-server")
	ports, err := harness.FreePorts(5, 0)
	e2e.Must(t, err)
	start := func(i int, args ...string) {
		dir := t.TempDir()
		if len(args) > 0 && args[0] == "--sentinel" {
			file := filepath.Join(dir, "sentinel.conf")
			e2e.Must(t, os.WriteFile(file, []byte(fmt.Sprintf("port %d\nbind 127.0.0.1\nsentinel monitor mymaster 127.0.0.1 %d 2\n", ports[i], ports[0])), 0o644))
			args = append([]string{file}, args...)
		} else {
			args = append([]string{"--port", strconv.Itoa(ports[i]), "--bind", "127.0.0.1", "--save", "", "--dir", dir}, args...)
		}
		cmd := exec.Command(program, args...)
		cmd.Dir = dir
		e2e.Must(t, cmd.Start())
		t.Cleanup(func() {
			_ = cmd.Process.Kill() // it may have ended
			_ = cmd.Wait()
		})
	}
	start(0)
	start(1, "--replicaof", "127.0.0.1 "+strconv.Itoa(ports[0]))
	start(2, "--replicaof", "127.0.0.1 "+strconv.Itoa(ports[0]))
	start(3, "--sentinel")
	start(4, "--sentinel")
	addr := harness.Addr(ports[3])
	e2e.Eventually(t, "the Sentinel knows all", func() error {
		r, err := e2e.Ask(addr, "INFO", "sentinel")
		if err == nil && !strings.Contains(string(r.Str), "status=ok") || !strings.Contains(string(r.Str), "slaves=2,sentinels=2") {
			err = errors.Join(err, fmt.Errorf("%q", r.Str))
		}
		return err
	})
	return addr
}

// form describes the structure of a reply, without field values, numbers and addresses.
func form(r wire.Reply) string {
	switch {
	case r.Null, r.IsError(), r.Kind == '+':
		return string(r.Raw)
	case r.Kind == ':':
		return ":"
	case !r.IsAggregate():
		return "$"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%c", r.Kind)
	fields := len(r.Elems) > 6 && len(r.Elems)%2 == 0 // names and values
	if !fields {
		fmt.Fprint(&b, len(r.Elems))
	}
	for i, e := range r.Elems {
		if fields && i%2 == 0 {
			fmt.Fprintf(&b, " %s=", e.Str)
		} else {
			fmt.Fprintf(&b, "(%s)", form(e))
		}
	}
	return b.String()
}

// TestSentinelForms compares the structure of replies with those of Redis Sentinel, in RESP2 and
// RESP3.
func TestSentinelForms(t *testing.T) {
	t.Parallel()
	real := realSentinel(t)
	c := startAsSentinels(t)
	for _, proto := range []string{"2", "3"} {
		dial := func(addr string) *wire.Conn {
			conn, err := wire.Dial(context.Background(), addr, e2e.ReplyTimeout)
			e2e.Must(t, err)
			t.Cleanup(func() { conn.Close() })
			return conn
		}
		theirs, ours := dial(real), dial(c.PagesAddr(1))
		for _, command := range []string{
			"HELLO " + proto, "PING", "PING x", "AUTH x", "AUTH x y", "ROLE", "GET a", "SELECT 0", "CLIENT ID", "CLIENT GETNAME", "CLIENT SETNAME x",
			"CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES", "CLIENT GETREDIR", "CLIENT TRACKING OFF",
			"SENTINEL MASTERS", "SENTINEL MASTER mymaster", "SENTINEL REPLICAS mymaster", "SENTINEL SLAVES mymaster",
			"SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "SENTINEL MYID", "SENTINEL PENDING-SCRIPTS", "SENTINEL FLUSHCONFIG",
			"SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 0 *", "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 x 0 *", "SENTINEL RESET nobody",
			"SENTINEL CONFIG GET *", "SENTINEL CONFIG GET x", "SENTINEL CONFIG SET x y", "SENTINEL CONFIG SET x", "SENTINEL CONFIG",
			"SENTINEL SET mymaster x 2", "SENTINEL SET mymaster quorum 2", "SENTINEL SET mymaster quorum", "SENTINEL DEBUG x",
			"SENTINEL MONITOR mymaster 127.0.0.1 1 2", "SENTINEL MONITOR m 127.0.0.1 x 2", "SENTINEL MONITOR m 127.0.0.1 1 0",
			"SENTINEL", "SENTINEL x", "SENTINEL MASTER", "SUBSCRIBE +switch-master", "UNSUBSCRIBE",
		} {
			args := strings.Fields(command)
			want, err := theirs.Do(args...)
			e2e.Must(t, err)
			got, err := ours.Do(args...)
			e2e.Must(t, err)
			if form(got) != form(want) {
				t.Errorf("%s in RESP%s:\n got %s\nwant %s", command, proto, form(got), form(want))
			}
		}
		// The two deployments have different numbers of Sentinels.
		want, err := theirs.Do("SENTINEL", "SENTINELS", "mymaster")
		e2e.Must(t, err)
		got, err := ours.Do("SENTINEL", "SENTINELS", "mymaster")
		e2e.Must(t, err)
		if len(want.Elems) != 1 || len(got.Elems) != 2 || form(got.Elems[0]) != form(want.Elems[0]) {
			t.Errorf("SENTINELS:\n got %s\nwant %s", form(got), form(want))
		}
	}
}

// TestSentinelNamed checks that if the configuration names masters, all other names are unknown.
func TestSentinelNamed(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	base, err := harness.PagesBase(3)
	e2e.Must(t, err)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, PortBase: base,
		Args: append([]string{"--sentinel", "monitor orders 10.0.0.1 6379 2"}, harness.PagesArg...)})
	for _, addr := range []string{c.PagesAddr(0), c.Addr(1)} {
		if r := e2e.Reply(t, addr, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "orders"); len(r.Elems) != 2 {
			t.Errorf("orders: %q", r.Raw)
		}
		if r := e2e.Reply(t, addr, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"); string(r.Raw) != "*-1\r\n" {
			t.Errorf("mymaster: %q", r.Raw)
		}
		if _, err := e2e.Ask(addr, "SENTINEL", "REPLICAS", "mymaster"); err == nil || !strings.Contains(err.Error(), "ERR No such master with that name") {
			t.Errorf("replicas of mymaster: %v", err)
		}
	}
}

// TestRealSentinelsAroundNodes checks that leftover Redis Sentinels that monitor the nodes change
// nothing, even when asked to fail over.
func TestRealSentinelsAroundNodes(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	program := e2e.Tool(t, "redis-server")
	c := e2e.StartLoopbackPlainNodes(t)
	e2e.Must(t, e2e.ErrorOf(e2e.Ask(c.Addr(0), "SET", "k", "v")))
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	dir := t.TempDir()
	file := filepath.Join(dir, "sentinel.conf")
	host, port, _ := strings.Cut(c.Addr(0), ":")
	e2e.Must(t, os.WriteFile(file, []byte(fmt.Sprintf("port %d\nbind 127.0.0.1\nsentinel monitor mymaster %s %s 1\nsentinel down-after-milliseconds mymaster 1000\n", ports[0], host, port)), 0o644))
	cmd := exec.Command(program, file, "--sentinel")
	cmd.Dir = dir
	e2e.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
	})
	sentinel := harness.Addr(ports[0])
	e2e.Eventually(t, "the Sentinel has the node's INFO", func() error {
		r, err := e2e.Ask(sentinel, "SENTINEL", "MASTER", "mymaster")
		if f := r.Strings(); err == nil && (len(f) < 10 || f[7] == "" || f[9] != "master") {
			err = fmt.Errorf("%q", f)
		}
		return err
	})
	if _, err := e2e.Ask(sentinel, "SENTINEL", "FAILOVER", "mymaster"); err == nil || !strings.Contains(err.Error(), "NOGOODSLAVE") {
		t.Errorf("the Sentinel's failover: %v", err)
	}
	// Send the commands that the Sentinel would send if it knew of replicas.
	for i := range c.Len() {
		conn, err := wire.Dial(context.Background(), c.Addr(i), e2e.ReplyTimeout)
		e2e.Must(t, err)
		other, otherPort, _ := strings.Cut(c.Addr((i+1)%3), ":")
		for _, command := range [][]string{{"MULTI"}, {"SLAVEOF", other, otherPort}, {"CONFIG", "REWRITE"}, {"CLIENT", "KILL", "TYPE", "normal"}, {"CLIENT", "KILL", "TYPE", "pubsub"}, {"EXEC"}} {
			r, err := conn.Do(command...)
			if err != nil {
				t.Errorf("%q: %v", command, err)
				break
			}
			t.Logf("node %d: %q: %q", i, command, r.Raw)
		}
		conn.Close()
	}
	for i := range c.Len() {
		if got := e2e.Text(t, c.Addr(i), "GET", "k"); got != "v" {
			t.Errorf("node %d has %q", i, got)
		}
	}
	e2e.Eventually(t, "one takes writes, and the others say that they are replicas", func() error {
		taken, said := 0, ""
		for i := range c.Len() {
			r, _ := e2e.Ask(c.Addr(i), "SET", "k", "v")
			if said += string(r.Raw); string(r.Raw) == "+OK\r\n" {
				taken++
			}
		}
		if taken != 1 || strings.Count(said, "READONLY") != c.Len()-1 {
			return fmt.Errorf("%q", said)
		}
		return nil
	})
}
