package operations

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/oracle"
	"github.com/quorate/quorate/test/wire"
)

// shapeOf describes the types in a reply, such as '%' for a map and '*' for an array. Repeated
// elements of an array or set appear once, because the lengths differ between servers.
func shapeOf(r wire.Reply) string {
	if !r.IsAggregate() || r.Null {
		return string(r.Kind)
	}
	var parts []string
	for _, e := range r.Elems {
		if part := shapeOf(e); r.Kind == '%' || !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return string(r.Kind) + "(" + strings.Join(parts, " ") + ")"
}

// TestTypesInRESP3 compares the reply types of connection and cluster commands with those of
// redis-server. Client libraries fail if they get an array instead of a map.
func TestTypesInRESP3(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("redis-server"); err != nil {
		t.Skip("redis-server is not installed: no oracle to compare with")
	}
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	_, port, _ := strings.Cut(harness.Addr(ports[0]), ":")
	redis := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: []string{"--cluster-enabled", "yes", "--cluster-port", port}})
	ours := harness.New(t, harness.Options{Kind: harness.Quorate{Cluster: true}, Nodes: 1})
	e2e.Reply(t, redis.Addr(0), "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	var conns []*wire.Conn
	var ids []string
	for _, addr := range []string{redis.Addr(0), ours.Addr(0)} {
		e2e.Eventually(t, "the cluster is up", func() error {
			if !strings.Contains(e2e.Text(t, addr, "CLUSTER", "INFO"), "cluster_state:ok") {
				return errors.New("not yet")
			}
			return nil
		})
		conn, err := wire.Dial(t.Context(), addr, e2e.Timeout)
		e2e.Must(t, err)
		defer conn.Close()
		conns, ids = append(conns, conn), append(ids, e2e.Text(t, addr, "CLUSTER", "MYID"))
	}
	for _, command := range []string{"HELLO 3", "HELLO",
		"CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "CLUSTER INFO", "CLUSTER MYID", "CLUSTER KEYSLOT a", "CLUSTER COUNTKEYSINSLOT 1",
		"CLUSTER GETKEYSINSLOT 1 10", "CLUSTER REPLICAS id", "CLUSTER HELP", "READONLY", "READWRITE", "ASKING", "ROLE", "WAIT 0 0",
		"CLIENT ID", "CLIENT GETNAME", "CLIENT INFO", "CLIENT LIST", "CLIENT TRACKINGINFO", "CLIENT GETREDIR", "CLIENT TRACKING ON BCAST PREFIX a",
		"CLIENT TRACKINGINFO", "CLIENT GETREDIR", "CLIENT TRACKING OFF", "CLIENT KILL ID 999", "CLIENT UNBLOCK 999", "CLIENT HELP",
		"PING", "ECHO x", "TIME", "COMMAND COUNT", "COMMAND INFO GET NOSUCH", "COMMAND DOCS GET", "COMMAND GETKEYS GET a", "COMMAND GETKEYSANDFLAGS GET a",
		"PUBSUB CHANNELS", "PUBSUB NUMSUB x", "PUBSUB SHARDNUMSUB x", "SUBSCRIBE x", "UNSUBSCRIBE x", "SSUBSCRIBE x", "SUNSUBSCRIBE x", "RESET"} {
		var shapes []string
		for i, conn := range conns {
			r, err := conn.Do(strings.Fields(strings.Replace(command, " id", " "+ids[i], 1))...)
			e2e.Must(t, err)
			if i == 0 {
				r, err = wire.Parse([]byte(oracle.HelloWithModules(string(r.Raw))))
				e2e.Must(t, err)
			}
			shapes = append(shapes, shapeOf(r))
		}
		if shapes[0] != shapes[1] {
			t.Errorf("%s: %s, in Redis %s", command, shapes[1], shapes[0])
		}
	}
}
