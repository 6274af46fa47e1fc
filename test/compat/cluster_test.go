package compat

import (
	"context"
	"crypto/sha1"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// What operators type to the nodes of a cluster is typed to nodes of redis-server as well. IDs, ports, epochs and times get
// names, and the rest of the replies has to be the same.

// aloneInCluster are nodes of cluster mode that don't know each other yet.
type aloneInCluster struct{ harness.Kind }

func (k aloneInCluster) Args(addrs []string, i int, dir string) []string {
	args := k.Kind.Args(addrs, i, dir)
	if at := slices.Index(args, "--quorate-initial-nodes"); at >= 0 {
		args = args[:at]
	}
	return args
}

func (k aloneInCluster) Form(context.Context, *harness.Cluster) error { return nil }

func (k aloneInCluster) Ready(ctx context.Context, addr string) error { return k.Alive(ctx, addr) }

// clusterSide is the nodes of one server.
type clusterSide struct {
	*harness.Cluster
	conns []*wire.Conn
	names *strings.Replacer // in arguments
	ids   []string
}

func startClusterSide(t *testing.T, kind harness.Kind, nodes int) *clusterSide {
	s := &clusterSide{Cluster: harness.New(t, harness.Options{Kind: aloneInCluster{kind}, Nodes: nodes, Loopback: true})}
	var pairs []string
	for i := range nodes {
		c, err := wire.Dial(context.Background(), s.Addr(i), 20*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		s.conns = append(s.conns, c)
		id, err := c.Do("CLUSTER", "MYID")
		if err != nil || len(id.Str) != 40 {
			t.Fatalf("CLUSTER MYID: %q, %v", id.Raw, err)
		}
		s.ids = append(s.ids, string(id.Str))
		n := strconv.Itoa(i + 1)
		pairs = append(pairs, "{id"+n+"}", string(id.Str), "{port"+n+"}", s.port(i))
	}
	s.names = strings.NewReplacer(pairs...)
	return s
}

func (s *clusterSide) port(i int) string {
	_, port, _ := strings.Cut(s.Addr(i), ":")
	return port
}

// do sends a line to a node and returns the reply with names in it.
func (s *clusterSide) do(t *testing.T, node int, line string) string {
	t.Helper()
	args := strings.Fields(s.names.Replace(line))
	for i, a := range args {
		if a == "''" {
			args[i] = ""
		}
	}
	r, err := s.conns[node-1].Do(args...)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	what := strings.ToUpper(strings.Join(args[:min(2, len(args))], " "))
	if r.IsError() {
		what = ""
	}
	return s.named(shown(what, r))
}

// named puts names in the place of what differs from run to run.
func (s *clusterSide) named(text string) string {
	var pairs []string
	for i, id := range s.ids {
		n := strconv.Itoa(i + 1)
		port, _ := strconv.Atoi(s.port(i))
		pairs = append(pairs, id, "<id"+n+">", "@"+strconv.Itoa(port+10000), "@<bus"+n+">", s.port(i), "<port"+n+">")
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// shown writes a reply of a command. What has no order is sorted later, when it has names: see sortedLines.
func shown(what string, r wire.Reply) string {
	switch what {
	case "CLUSTER NODES":
		var lines []string
		for l := range strings.SplitSeq(strings.TrimSuffix(string(r.Str), "\n"), "\n") {
			lines = append(lines, nodeLine(l))
		}
		return strings.Join(lines, "\n")
	case "CLUSTER REPLICAS", "CLUSTER SLAVES":
		var lines []string
		for _, l := range r.Strings() {
			lines = append(lines, nodeLine(l))
		}
		return "list of\n" + strings.Join(lines, "\n")
	case "CLUSTER INFO":
		var lines []string
		for l := range strings.SplitSeq(string(r.Str), "\r\n") {
			name, value, _ := strings.Cut(l, ":")
			switch {
			case strings.HasPrefix(name, "quorate_"), strings.HasPrefix(name, "cluster_stats_messages_") && strings.Count(name, "_") > 3:
				continue
			case strings.HasSuffix(name, "_epoch"), strings.HasPrefix(name, "cluster_stats_messages"):
				value = "n"
			}
			lines = append(lines, name+":"+value)
		}
		return strings.Join(lines, "\n")
	case "CLUSTER SHARDS":
		var shards []string
		for _, shard := range r.Elems {
			text := "slots " + compact(shard.Elems[1])
			for _, n := range shard.Elems[3].Elems {
				text += ";"
				for i := 0; i+1 < len(n.Elems); i += 2 {
					value := compact(n.Elems[i+1])
					if string(n.Elems[i].Str) == "replication-offset" {
						value = "n"
					}
					text += " " + string(n.Elems[i].Str) + "=" + value
				}
			}
			shards = append(shards, text)
		}
		return strings.Join(shards, "\n")
	case "CLUSTER LINKS":
		var links []string
		for _, l := range r.Elems {
			text := ""
			for i := 0; i+1 < len(l.Elems); i += 2 {
				text += " " + string(l.Elems[i].Str)
				if i < 4 {
					text += "=" + compact(l.Elems[i+1])
				}
			}
			links = append(links, text)
		}
		sort.Strings(links)
		return strings.Join(slices.Compact(links), "\n")
	case "CLUSTER BUMPEPOCH":
		word, _, _ := strings.Cut(string(r.Str), " ")
		return word + " n"
	case "CLUSTER HELP":
		return strings.Join(r.Strings(), "\n")
	case "INFO REPLICATION", "INFO KEYSPACE", "INFO CLUSTER":
		var lines []string
		for l := range strings.SplitSeq(string(r.Str), "\r\n") {
			name, _, _ := strings.Cut(l, ":")
			if strings.HasPrefix(name, "master_") && strings.Contains(string(r.Str), "role:master") {
				continue // here a master may follow other groups
			}
			if slices.Contains(comparedInfo, name) {
				lines = append(lines, l)
			}
		}
		return strings.Join(lines, "\n")
	case "ROLE":
		if len(r.Elems) == 5 {
			r.Elems[4].Str = []byte("offset")
		} else if len(r.Elems) == 3 {
			r.Elems[1].Str = []byte("offset")
			for _, replica := range r.Elems[2].Elems {
				replica.Elems[2].Str = []byte("offset")
			}
		}
	case "COMMAND INFO":
		var subs []string
		for _, sub := range r.Elems[0].Elems[9].Elems {
			subs = append(subs, compact(sub))
		}
		return strings.Join(subs, "\n")
	case "COMMAND DOCS":
		return strings.Join(docsOf(r.Elems[1]), "\n")
	}
	return compact(r)
}

// comparedInfo are the fields of INFO that say how nodes stand to each other.
var comparedInfo = []string{"role", "master_host", "master_port", "master_link_status", "connected_slaves", "db0", "cluster_enabled"}

// nodeLine is a line of CLUSTER NODES without epochs, and with whether another node was heard of instead of when.
func nodeLine(line string) string {
	f := strings.Fields(line)
	if len(f) < 8 {
		return "short line: " + line
	}
	if f[5] != "0" || strings.Contains(f[2], "myself") {
		f[5] = "heard"
	}
	f[4], f[6] = "ping", "epoch"
	return strings.Join(f, " ")
}

// docsOf returns what COMMAND DOCS says about subcommands, but for texts and what has happened to them.
func docsOf(docs wire.Reply) []string {
	var out []string
	for i := 0; i+1 < len(docs.Elems); i += 2 {
		if string(docs.Elems[i].Str) != "subcommands" {
			continue
		}
		subs := docs.Elems[i+1].Elems
		for j := 0; j+1 < len(subs); j += 2 {
			text := string(subs[j].Str)
			for k := 0; k+1 < len(subs[j+1].Elems); k += 2 {
				switch name := string(subs[j+1].Elems[k].Str); name {
				case "since", "group", "complexity":
					text += " " + name + "=" + compact(subs[j+1].Elems[k+1])
				case "arguments":
					text += " " + argumentsOf(subs[j+1].Elems[k+1])
				}
			}
			out = append(out, text)
		}
	}
	return out
}

// argumentsOf writes arguments without the names of choices and groups, which are no more than labels, and without versions.
func argumentsOf(r wire.Reply) string {
	var all []string
	for _, arg := range r.Elems {
		fields := map[string]wire.Reply{}
		for i := 0; i+1 < len(arg.Elems); i += 2 {
			fields[string(arg.Elems[i].Str)] = arg.Elems[i+1]
		}
		text := string(fields["type"].Str)
		if of, has := fields["arguments"]; has {
			text += argumentsOf(of)
		} else {
			text += " " + string(fields["name"].Str)
		}
		all = append(all, text+" "+string(fields["token"].Str)+compact(fields["flags"]))
	}
	return "(" + strings.Join(all, ", ") + ")"
}

func compact(r wire.Reply) string {
	switch {
	case r.IsAggregate() && r.Null:
		return "null"
	case r.IsAggregate():
		var all []string
		for _, e := range r.Elems {
			all = append(all, compact(e))
		}
		return "[" + strings.Join(all, " ") + "]"
	case r.Null:
		return "null"
	}
	return string(r.Kind) + string(r.Str)
}

// sortedLines sorts lines whose order is a matter of Redis's hash tables.
func sortedLines(text string) string {
	lines := strings.Split(text, "\n")
	sort.Strings(lines)
	return strings.Join(lines, "\n")
}

// clusterPair is both servers.
type clusterPair struct{ ours, theirs *clusterSide }

func startClusterPair(t *testing.T, nodes int) *clusterPair {
	t.Helper()
	return &clusterPair{startClusterSide(t, harness.Quorate{Cluster: true}, nodes), startClusterSide(t, harness.RedisCluster{}, nodes)}
}

// settled are commands whose replies may take a moment until all nodes know what was changed.
func settled(line string) bool {
	f := strings.Fields(strings.ToUpper(line))
	return slices.Contains([]string{"GET", "SET", "ROLE", "INFO", "DBSIZE", "KEYS", "SCAN", "RANDOMKEY"}, f[0]) || len(f) > 1 && f[0] == "CLUSTER" && slices.Contains([]string{"NODES", "SLOTS", "SHARDS", "INFO", "REPLICAS", "SLAVES", "LINKS", "REPLICATE"}, f[1])
}

// run sends lines of the form "node> command" to both. A line that ends in "!" and a reason gets another reply on purpose.
func (p *clusterPair) run(t *testing.T, script string) {
	t.Helper()
	for line := range strings.SplitSeq(script, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		at, rest, _ := strings.Cut(line, "> ")
		command, reason, onPurpose := strings.Cut(rest, " ! ")
		node, err := strconv.Atoi(at)
		if err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		var ours, theirs string
		poll.Holds(t.Context(), 15*time.Second, func() bool {
			ours, theirs = sortedLines(p.ours.do(t, node, command)), sortedLines(p.theirs.do(t, node, command))
			return (ours != theirs) == onPurpose || !settled(command)
		})
		switch {
		case describes(command):
			for _, l := range lacking(ours, theirs) {
				t.Errorf("%s\nis missing: %s", line, l)
			}
		case ours != theirs && !onPurpose:
			t.Errorf("%s\nours:\n%s\nredis-server:\n%s", line, ours, theirs)
		case ours == theirs && onPurpose:
			t.Errorf("%s: the same reply, though %s", line, reason)
		}
	}
}

// describes are commands that list subcommands, of which ours has those of later versions, too.
func describes(line string) bool {
	return strings.HasPrefix(line, "COMMAND ") || line == "CLUSTER HELP"
}

// lacking returns the lines that only redis-server has. CLUSTER FAILOVER is compared if there is one.
func lacking(ours, theirs string) (all []string) {
	have := strings.Split(ours, "\n")
	without := !strings.Contains(strings.ToLower(ours), "failover")
	for l := range strings.SplitSeq(theirs, "\n") {
		of := strings.Contains(strings.ToLower(l), "failover") || strings.Contains(l, "Promote current replica")
		if !slices.Contains(have, l) && !(of && without) {
			all = append(all, l)
		}
	}
	return all
}

// keyIn returns a key of a slot.
func keyIn(slot int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprintf("k%d", i); int(hashslot.Of([]byte(key))) == slot {
			return key
		}
	}
}

// shaOf is the name of a script.
func shaOf(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }

// nodesFile returns what a node has written for tools, with names in it.
func (s *clusterSide) nodesFile(t *testing.T, node int) string {
	b, err := os.ReadFile(filepath.Join(s.Node(node-1).Dir(), "nodes.conf"))
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for l := range strings.SplitSeq(strings.TrimSuffix(string(b), "\n"), "\n") {
		if f := strings.Fields(l); len(f) == 5 && f[0] == "vars" {
			f[2], f[4] = "n", "n"
			lines = append(lines, strings.Join(f, " "))
		} else {
			lines = append(lines, strings.Replace(nodeLine(l), "ping 0", "ping heard", 1)) // ours has no times: it is written when the cluster changes
		}
	}
	return s.named(strings.Join(lines, "\n"))
}

// sameFiles compares cluster-config-file of a node, as soon as it is written.
func (p *clusterPair) sameFiles(t *testing.T, node int) {
	t.Helper()
	var ours, theirs string
	if !poll.Holds(t.Context(), 10*time.Second, func() bool {
		p.theirs.do(t, node, "CLUSTER SAVECONFIG") // Redis does not rewrite the file after every change.
		ours, theirs = sortedLines(p.ours.nodesFile(t, node)), sortedLines(p.theirs.nodesFile(t, node))
		return ours == theirs
	}) {
		t.Errorf("nodes.conf of node %d\nours:\n%s\nredis-server:\n%s", node, ours, theirs)
	}
}

// shardMessages has clients of a master and of its replica hear a shard channel until its slot goes to another master, and returns
// what they get.
func (s *clusterSide) shardMessages(t *testing.T, master, replica, next int, channel string) string {
	var heard []string
	listeners := map[int]*wire.Conn{}
	for _, node := range []int{master, replica} {
		c, err := wire.Dial(context.Background(), s.Addr(node-1), 15*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		r, err := c.Do("SSUBSCRIBE", channel)
		if err != nil {
			t.Fatal(err)
		}
		listeners[node] = c
		heard = append(heard, compact(r))
	}
	hear := func() {
		for _, node := range []int{master, replica} {
			r, err := listeners[node].Receive()
			if err != nil {
				t.Fatalf("node %d: %v, after %q", node, err, heard)
			}
			heard = append(heard, compact(r))
		}
	}
	for _, node := range []int{master, replica} {
		heard = append(heard, s.do(t, node, fmt.Sprintf("SPUBLISH %s from-%d", channel, node)))
		hear()
	}
	slot := hashslot.Of([]byte(channel))
	for _, line := range []string{
		fmt.Sprintf("%d> CLUSTER SETSLOT %d IMPORTING {id%d}", next, slot, master),
		fmt.Sprintf("%d> CLUSTER SETSLOT %d MIGRATING {id%d}", master, slot, next),
		fmt.Sprintf("%d> CLUSTER SETSLOT %d NODE {id%d}", next, slot, next),
		fmt.Sprintf("%d> CLUSTER SETSLOT %d NODE {id%d}", master, slot, next),
	} {
		node, command, _ := strings.Cut(line, "> ")
		at, _ := strconv.Atoi(node)
		heard = append(heard, s.do(t, at, command))
	}
	hear()
	return strings.Join(heard, "\n")
}

// blocked has a client wait for an element while another slot loses its node, and returns what it gets.
func (s *clusterSide) blocked(t *testing.T, key string) string {
	c, err := wire.Dial(context.Background(), s.Addr(0), 15*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.Send("BLPOP", key, "10")
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the client is blocked", func() bool {
		return strings.Contains(s.do(t, 1, "INFO clients"), "blocked_clients:1")
	})
	s.do(t, 1, "CLUSTER DELSLOTS 9000")
	r, err := c.Receive()
	if err != nil {
		t.Fatal(err)
	}
	s.do(t, 1, "CLUSTER ADDSLOTS 9000")
	return compact(r)
}

// TestBlockedWhenDownAsRedis: a blocked command ends when the cluster goes down, also for another slot than its own.
func TestBlockedWhenDownAsRedis(t *testing.T) {
	p := startClusterPair(t, 1)
	p.run(t, "1> CLUSTER ADDSLOTSRANGE 0 16383\n1> SET "+keyIn(1)+" x\n1> DEL "+keyIn(1))
	for _, reads := range []string{"no", "yes"} {
		p.run(t, "1> CONFIG SET cluster-allow-reads-when-down "+reads)
		if ours, theirs := p.ours.blocked(t, keyIn(1)), p.theirs.blocked(t, keyIn(1)); ours != theirs {
			t.Errorf("reads when down %s: %s, redis-server %s", reads, ours, theirs)
		}
	}
}

// later checks what redis-server 7.0 doesn't have. key is in slot 1, which node 1 serves with its replica, node 4.
func (s *clusterSide) later(t *testing.T, key string) {
	t.Helper()
	for _, c := range []struct {
		node       int
		line, want string
	}{
		{1, "SET " + key + " x", "+OK"},
		{1, "CLUSTER SLOT-STATS SLOTSRANGE 0 1", "[[:0 [$key-count :0]] [:1 [$key-count :1]]]"},
		{1, "CLUSTER SLOT-STATS ORDERBY key-count LIMIT 1", "[[:1 [$key-count :1]]]"},
		{1, "CLUSTER SLOT-STATS ORDERBY key-count ASC LIMIT 1", "[[:0 [$key-count :0]]]"},
		{2, "CLUSTER SLOT-STATS SLOTSRANGE 0 1", "[]"},
		{1, "CLUSTER SLOT-STATS SLOTSRANGE 1 0", "-ERR Start slot number 1 is greater than end slot number 0"},
		{1, "CLUSTER SLOT-STATS ORDERBY cpu-usec", "-ERR Unrecognized sort metric for ORDERBY."},
		{1, "CLUSTER SLOT-STATS ORDERBY key-count LIMIT 0", "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots)."},
		{1, "CLUSTER SLOT-STATS ORDERBY key-count ASC DESC", "-ERR Multiple filters of the same type are disallowed."},
		{1, "CLUSTER SLOT-STATS ORDERBY key-count LIMIT", "-ERR syntax error"},
		{1, "CLUSTER SLOT-STATS NIX 1", "-ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try CLUSTER HELP."},
		{1, "DEL " + key, ":1"},
	} {
		if got := s.do(t, c.node, c.line); got != c.want {
			t.Errorf("%s: %s, want %s", c.line, got, c.want)
		}
	}
	shard := s.do(t, 1, "CLUSTER MYSHARDID")
	if len(shard) != 41 || s.do(t, 4, "CLUSTER MYSHARDID") != shard || s.do(t, 2, "CLUSTER MYSHARDID") == shard {
		t.Errorf("CLUSTER MYSHARDID: %s, %s, and of another shard %s", shard, s.do(t, 4, "CLUSTER MYSHARDID"), s.do(t, 2, "CLUSTER MYSHARDID"))
	}
}

// TestClusterAloneAsRedis has one node without others, first without slots and then with some.
func TestClusterAloneAsRedis(t *testing.T) {
	p := startClusterPair(t, 1)
	p.run(t, `
		1> COMMAND DOCS cluster
		1> COMMAND INFO cluster
		1> CLUSTER HELP
		1> CLUSTER
		1> CLUSTER NIX
		1> CLUSTER LINKS
		1> CLUSTER LINKS x
		1> CLUSTER MYID x
		1> CLUSTER KEYSLOT foo
		1> CLUSTER KEYSLOT ''
		1> CLUSTER KEYSLOT {a}b{c}
		1> CLUSTER KEYSLOT
		1> CLUSTER COUNTKEYSINSLOT x
		1> CLUSTER COUNTKEYSINSLOT -1
		1> CLUSTER COUNTKEYSINSLOT 16384
		1> CLUSTER COUNTKEYSINSLOT 5
		1> CLUSTER GETKEYSINSLOT x 1
		1> CLUSTER GETKEYSINSLOT 1 x
		1> CLUSTER GETKEYSINSLOT 1 -1
		1> CLUSTER GETKEYSINSLOT 16384 1
		1> CLUSTER GETKEYSINSLOT 1 10
		1> CLUSTER COUNT-FAILURE-REPORTS {id1}
		1> CLUSTER COUNT-FAILURE-REPORTS nobody
		1> CLUSTER REPLICAS {id1}
		1> CLUSTER REPLICAS nobody
		1> CLUSTER SLAVES {id1}
		1> CLUSTER SLAVES nobody
		1> CLUSTER FORGET nobody
		1> CLUSTER FORGET {id1}
		1> CLUSTER REPLICATE nobody
		1> CLUSTER REPLICATE {id1}
		1> CLUSTER MEET 127.0.0.1 x
		1> CLUSTER MEET 127.0.0.1 1 x
		1> CLUSTER MEET 127.0.0.1 0
		1> CLUSTER MEET 127.0.0.1 70000
		1> CLUSTER MEET 127.0.0.1 60000
		1> CLUSTER MEET localhost 7000
		1> CLUSTER MEET 127.0.0.1 7000 17000 1
		1> CLUSTER MEET 127.0.0.1
		1> CLUSTER RESET NIX
		1> CLUSTER RESET HARD HARD
		1> CLUSTER SAVECONFIG
		1> CLUSTER SAVECONFIG x
		1> CLUSTER BUMPEPOCH x
		1> CLUSTER SET-CONFIG-EPOCH x
		1> CLUSTER SET-CONFIG-EPOCH -1
		1> CLUSTER SETSLOT 1
		1> CLUSTER SETSLOT x STABLE
		1> CLUSTER SETSLOT 1 STABLE
		1> CLUSTER SETSLOT 1 STABLE x
		1> CLUSTER SETSLOT 1 NODE
		1> CLUSTER SETSLOT 1 NIX {id1}
		1> CLUSTER SETSLOT 1 NODE nobody
		1> CLUSTER ADDSLOTS
		1> CLUSTER ADDSLOTS x
		1> CLUSTER ADDSLOTS -1
		1> CLUSTER ADDSLOTS 16384
		1> CLUSTER ADDSLOTS 1 1
		1> CLUSTER ADDSLOTSRANGE 1
		1> CLUSTER ADDSLOTSRANGE 1 2 3
		1> CLUSTER ADDSLOTSRANGE 3 2
		1> CLUSTER ADDSLOTSRANGE 1 3 2 4
		1> CLUSTER ADDSLOTSRANGE 1 16384
		1> CLUSTER DELSLOTS x
		1> CLUSTER DELSLOTSRANGE 1 2 3
		1> CLUSTER DELSLOTSRANGE 3 2
		1> CLUSTER NODES ! a lone node serves all slots
		1> CLUSTER INFO ! a lone node serves all slots
	`)
	low, high := keyIn(1), keyIn(9000)
	p.run(t, strings.NewReplacer("LOW", low, "HIGH", high).Replace(`
		1> CLUSTER ADDSLOTS 0 1 2
		1> CLUSTER ADDSLOTSRANGE 100 200 300 300
		1> CLUSTER ADDSLOTS 5 2
		1> CLUSTER ADDSLOTSRANGE 250 300
		1> CLUSTER DELSLOTS 2 3
		1> CLUSTER DELSLOTSRANGE 300 301
		1> CLUSTER NODES
		1> CLUSTER SLOTS
		1> CLUSTER SHARDS
		1> CLUSTER INFO
		1> GET HIGH
		1> GET LOW
		1> CLUSTER SAVECONFIG
		1> SET LOW x
		1> MGET LOW HIGH
		1> WATCH LOW
		1> MULTI
		1> GET LOW
		1> EXEC
		1> SSUBSCRIBE HIGH
		1> SPUBLISH LOW x
		1> SPUBLISH HIGH x
		1> CONFIG SET cluster-allow-pubsubshard-when-down no
		1> SPUBLISH LOW x
		1> CONFIG SET cluster-allow-reads-when-down yes
		1> GET LOW
		1> GET HIGH
		1> SET LOW x
		1> CONFIG SET cluster-require-full-coverage no
		1> SET LOW x
		1> GET LOW
		1> SET HIGH x
		1> CLUSTER INFO
		1> CLUSTER COUNTKEYSINSLOT 1
		1> CLUSTER GETKEYSINSLOT 1 10
		1> CLUSTER FLUSHSLOTS
		1> CLUSTER RESET
		1> CLUSTER SETSLOT 1 MIGRATING {id1}
		1> CLUSTER SETSLOT 1 IMPORTING {id1}
		1> CLUSTER SETSLOT 5 MIGRATING {id1}
		1> CLUSTER SETSLOT 5 IMPORTING nobody
		1> CLUSTER SETSLOT 1 MIGRATING nobody
		1> DEL LOW
		1> CLUSTER FLUSHSLOTS
		1> CLUSTER SLOTS
		1> CLUSTER NODES
		1> CLUSTER SHARDS
		1> CLUSTER DELSLOTS 1
	`))
	p.sameFiles(t, 1)
}

// TestClusterAsRedis has three masters and a replica.
func TestClusterAsRedis(t *testing.T) {
	p := startClusterPair(t, 4)
	low := keyIn(1)
	p.run(t, strings.NewReplacer("LOW", low, "{sha1}", shaOf("return(1)"), "{sha2}", shaOf("return(2)")).Replace(`
		1> CLUSTER ADDSLOTSRANGE 0 5000
		2> CLUSTER ADDSLOTSRANGE 5001 10000
		3> CLUSTER ADDSLOTSRANGE 10001 16383
		2> CLUSTER MEET 127.0.0.1 {port1}
		3> CLUSTER MEET 127.0.0.1 {port1}
		4> CLUSTER MEET 127.0.0.1 {port1}
		1> CLUSTER INFO
		4> CLUSTER INFO
		4> CLUSTER REPLICATE {id1}
		1> CLUSTER INFO
		1> CLUSTER NODES
		2> CLUSTER NODES
		4> CLUSTER NODES
		1> CLUSTER SLOTS
		4> CLUSTER SLOTS
		1> SET LOW x
		1> CLUSTER SHARDS
		4> CLUSTER SHARDS
		1> CLUSTER LINKS
		4> CLUSTER REPLICAS {id1}
		1> CLUSTER SLAVES {id1}
		1> CLUSTER REPLICAS {id4}
		2> CLUSTER REPLICAS {id2}
		2> CLUSTER COUNT-FAILURE-REPORTS {id1}
		1> ROLE
		4> ROLE
		1> DBSIZE
		4> DBSIZE
		4> KEYS *
		4> SCAN 0
		4> RANDOMKEY
		4> FLUSHALL
		4> FLUSHDB
		4> PUBLISH a b
		4> EVALSHA {sha1} 0
		4> EVAL return(1) 0
		4> SCRIPT EXISTS {sha1} {sha2}
		4> SCRIPT LOAD return{KEYS[1],ARGV[1]}
		4> SCRIPT LOAD return(2)
		4> SCRIPT EXISTS {sha2} {sha1}
		4> EVALSHA {sha2} 0
		4> EVALSHA_RO {sha2} 0
		4> EVAL return(redis.call('flushall')) 0
		1> SCRIPT EXISTS {sha2}
		4> SCRIPT FLUSH x
		4> SCRIPT FLUSH SYNC
		4> SCRIPT EXISTS {sha2} {sha1}
		4> EVALSHA {sha2} 0
		4> WAIT 0 0
		4> REPLICAOF no one
		1> REPLICAOF 127.0.0.1 7000
		1> SELECT 1
		1> SWAPDB 0 1
		1> MOVE LOW 1
		1> INFO replication
		4> INFO replication
		1> INFO keyspace
		4> INFO keyspace
		1> INFO cluster
		2> SET LOW x
		2> GET LOW
		4> GET LOW
		4> READONLY
		4> GET LOW
		4> SET LOW x
		4> READWRITE
		4> GET LOW
		4> CLUSTER COUNTKEYSINSLOT 1
		4> CLUSTER GETKEYSINSLOT 1 10
		2> CLUSTER COUNTKEYSINSLOT 1
		4> CLUSTER SETSLOT 1 STABLE
		4> CLUSTER REPLICATE {id4}
		4> CLUSTER FORGET {id1}
		4> CLUSTER FORGET {id4}
		2> CLUSTER REPLICATE {id4}
		2> CLUSTER REPLICATE {id1}
		1> CLUSTER ADDSLOTS 1
		1> CLUSTER SET-CONFIG-EPOCH 5
		1> CLUSTER SETSLOT 1 MIGRATING {id4}
		1> CLUSTER SETSLOT 1 MIGRATING {id2}
		2> CLUSTER SETSLOT 1 IMPORTING {id1}
		2> CLUSTER SETSLOT 1 MIGRATING {id1}
		1> CLUSTER SETSLOT 1 IMPORTING {id2}
		1> CLUSTER NODES
		2> CLUSTER NODES
		1> CLUSTER SETSLOT 1 STABLE
		2> CLUSTER SETSLOT 1 STABLE
		1> CLUSTER SETSLOT 1 NODE {id2}
		1> CLUSTER SETSLOT 1 NODE {id4}
		1> CLUSTER RESET
		2> SSUBSCRIBE LOW
		4> SSUBSCRIBE LOW
		4> SUNSUBSCRIBE LOW
		1> SPUBLISH LOW x
		2> SPUBLISH LOW x
		4> SPUBLISH LOW x
		1> DEL LOW
	`))
	p.ours.later(t, low)
	p.sameFiles(t, 1)
	p.sameFiles(t, 4)
	channel := keyIn(2)
	if ours, theirs := p.ours.shardMessages(t, 1, 4, 2, channel), p.theirs.shardMessages(t, 1, 4, 2, channel); ours != theirs {
		t.Errorf("shard messages\nours:\n%s\nredis-server:\n%s", ours, theirs)
	}
	p.run(t, `
		1> CLUSTER NODES
		4> CLUSTER SLOTS
		1> CLUSTER DELSLOTS 1
		1> CLUSTER NODES
		1> CLUSTER SLOTS
		2> CLUSTER INFO ! a slot that one node gives up belongs to nobody at once
	`)
}
