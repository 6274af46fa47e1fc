package sweep

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// patience limits every wait for a server. A request that takes longer counts as a hang.
const patience = 60 * time.Second

// deployment is a set of servers, one of which is swept.
type deployment struct {
	*harness.Cluster
	target string // address that gets the requests
	writer string // address that accepts writes for the target's keys
	tag    string // prefix that keeps keys on the target in cluster mode; "" in plain mode
}

// roles start a deployment for each role. The last node of most is a spare server, so that
// commands such as MIGRATE and REPLICAOF have an unrelated server to talk to.
var roles = map[string]func(*testing.T) deployment{
	"single": func(t *testing.T) deployment { return at(start(t, 2, nil), 0, 0) },
	"primary": func(t *testing.T) deployment {
		c := start(t, 4, threeNodes)
		primary := primaryOf(t, c)
		return at(c, primary, primary)
	},
	"follower": func(t *testing.T) deployment { return atFollower(t, start(t, 4, threeNodes)) },
	"shards": func(t *testing.T) deployment {
		c := start(t, 4, threeNodes)
		eventually(t, "four shards", func() error { return c.Divide(t.Context(), 4) })
		return atFollower(t, c)
	},
	"witness": func(t *testing.T) deployment {
		c := start(t, 4, func(addrs []string, i int) string {
			if i == 2 {
				return threeNodes(addrs, i) + "quorate-witness yes\n"
			}
			return threeNodes(addrs, i)
		})
		return at(c, 2, 0)
	},
	"replica": func(t *testing.T) deployment {
		c := start(t, 3, pair)
		awaitText(t, c.Addr(1), "master_link_status:up", "INFO", "replication")
		return at(c, 1, 0)
	},
	"sentinel": func(t *testing.T) deployment {
		c := start(t, 4, func(addrs []string, i int) string {
			if i == 2 {
				return "sentinel monitor mymaster " + hostAndPort(addrs[0]) + " 1\n"
			}
			return pair(addrs, i)
		})
		awaitText(t, c.Addr(2), "master-link-status", "SENTINEL", "REPLICAS", "mymaster")
		return at(c, 2, 0)
	},
	"sentinel-port": func(t *testing.T) deployment { // where a data node answers as a Sentinel
		base, err := harness.PagesBase(3)
		flaky.Must(t, err)
		c := harness.New(t, harness.Options{Kind: configured{threeNodes}, PortBase: base, Args: harness.PagesArg})
		awaitText(t, c.PagesAddr(0), "mymaster", "SENTINEL", "MASTERS")
		return deployment{Cluster: c, target: c.PagesAddr(0), writer: c.Addr(0)}
	},
	"region": func(t *testing.T) deployment {
		c := start(t, 3, func(addrs []string, i int) string {
			return "quorate-region-secret the-secret-of-these-regions\nquorate-region-addresses " + addrs[i] + "\n"
		})
		awaitText(t, c.Addr(0), "OK", "REGIONS", "CREATE", "a")
		awaitText(t, c.Addr(1), "OK", "REGIONS", "JOIN", "b", c.Addr(0))
		awaitText(t, c.Addr(0), "OK", "SET", "probe", "replicated")
		awaitText(t, c.Addr(1), "replicated", "GET", "probe")
		return at(c, 1, 0)
	},
	"cluster": func(t *testing.T) deployment {
		c := start(t, 4, func(addrs []string, i int) string {
			return "cluster-enabled yes\nquorate-spread-leaders-after 0\n" + threeNodes(addrs, i)
		})
		d := at(c, 0, 0)
		d.tag = "{0}"
		return d
	},
}

func at(c *harness.Cluster, target, writer int) deployment {
	return deployment{Cluster: c, target: c.Addr(target), writer: c.Addr(writer)}
}

func atFollower(t *testing.T, c *harness.Cluster) deployment {
	primary := primaryOf(t, c)
	return at(c, (primary+1)%3, primary)
}

func primaryOf(t *testing.T, c *harness.Cluster) (primary int) {
	eventually(t, "a primary", func() error {
		for primary = range 3 {
			if r, _ := ask(c.Addr(primary), "INFO", "replication"); strings.Contains(string(r.Str), "quorate_role:leader") {
				return nil
			}
		}
		return fmt.Errorf("none of %v", c.Addrs())
	})
	return primary
}

// threeNodes joins the first three nodes.
func threeNodes(addrs []string, i int) string {
	if i >= 3 {
		return ""
	}
	return "quorate-initial-nodes " + strings.Join(addrs[:3], " ") + "\n"
}

// pair makes the second node a replica of the first.
func pair(addrs []string, i int) string {
	if i != 1 {
		return ""
	}
	return "replicaof " + hostAndPort(addrs[0]) + "\n"
}

func hostAndPort(addr string) string { return strings.Replace(addr, ":", " ", 1) }

func start(t *testing.T, nodes int, directives func(addrs []string, i int) string) *harness.Cluster {
	return harness.New(t, harness.Options{Kind: configured{directives}, Nodes: nodes, Loopback: true, Ready: patience})
}

// configured is a harness.Kind whose nodes have configuration files, which CONFIG REWRITE needs.
type configured struct {
	directives func(addrs []string, i int) string
}

// common keeps boundary values, such as the largest offset of SETBIT, from taking much memory. It
// also keeps the primary in place if a busy machine makes its disk look slow.
const common = "enable-debug-command yes\nproto-max-bulk-len 1mb\nquorate-metrics-port 0\nquorate-slow-disk 0\n"

func (k configured) Args(addrs []string, i int, dir string) []string {
	own, file := "", dir+".conf"
	if k.directives != nil {
		own = k.directives(addrs, i)
	}
	args := []string{file}
	if strings.HasPrefix(own, "sentinel ") {
		args = append(args, "--sentinel")
	} else {
		own += common
	}
	text := fmt.Sprintf("bind 127.0.0.1\nport %d\ndir %q\n%s", harness.Port(addrs[i]), dir, own)
	_ = os.WriteFile(file, []byte(text), 0o600) // without its file, the node fails to start
	return args
}

func (configured) Binary() (string, error)                      { return harness.Binary() }
func (configured) Form(context.Context, *harness.Cluster) error { return nil }
func (configured) Alive(_ context.Context, addr string) error   { return answers(addr, "PING") }
func (configured) Ready(ctx context.Context, addr string) error {
	return harness.Quorate{}.Alive(ctx, addr)
}

func ask(addr string, args ...string) (wire.Reply, error) {
	return wire.Once(context.Background(), addr, patience, args...)
}

// answers returns nil if the server replies, even with an error.
func answers(addr string, args ...string) error {
	if r, err := ask(addr, args...); !r.IsError() {
		return err
	}
	return nil
}

// awaitText repeats a request until its reply contains a text.
func awaitText(t *testing.T, addr, text string, args ...string) {
	t.Helper()
	eventually(t, fmt.Sprint(args, " at ", addr), func() error {
		r, err := ask(addr, args...)
		if err == nil && !strings.Contains(string(r.Raw), text) {
			err = fmt.Errorf("%q lacks %q", r.Raw, text)
		}
		return err
	})
}

func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	poll.NoError(t, patience, what, check)
}
