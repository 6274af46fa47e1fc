package security

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestStrangers forms a cluster on three machines, first with the default configuration and a
// secret, and then with TLS. A fourth machine without the secret or a member's certificate gets no
// data from any port.
func TestStrangers(t *testing.T) {
	t.Parallel()
	m := e2e.NewNetwork(t, 4)
	stranger := m.Space(3)
	m.Hosts = m.Hosts[:3]
	cli, curl := e2e.Tool(t, "redis-cli"), e2e.Tool(t, "curl")
	binary, err := harness.Binary()
	e2e.Must(t, err)
	list := strings.Join(m.Hosts, ":6379 ") + ":6379"
	node := func(space string, args ...string) *harness.Process {
		dir := filepath.Join(t.TempDir(), "node")
		p := harness.NewProcess("node", dir, "ip", append([]string{"netns", "exec", space, binary, "--dir", dir,
			"--cluster-enabled", "yes", "--quorate-initial-nodes", list}, args...)...)
		e2e.Must(t, p.Start())
		t.Cleanup(func() {
			e2e.Must(t, p.Kill())
			if t.Failed() {
				t.Logf("%s in %s:\n%s", args, space, p.LogTail(15))
			}
		})
		return p
	}
	// in runs a program on a machine and ignores its exit status.
	in := func(space, program string, args ...string) string {
		out, _ := e2e.RunTool("", "ip", append([]string{"netns", "exec", space, program}, args...)...)
		return out
	}
	formed := func(options ...string) {
		t.Helper()
		e2e.Eventually(t, "three machines form a cluster", func() error {
			for i := range m.Hosts {
				info := in(m.Space(i), cli, append(options, "cluster", "info")...)
				if !strings.Contains(info, "cluster_state:ok") || !strings.Contains(info, "cluster_known_nodes:3") || !strings.Contains(info, "quorate_complete:yes") {
					return errors.New(info)
				}
			}
			return nil
		})
	}
	refused := func(what, got string, want ...string) {
		t.Helper()
		for _, w := range want {
			if strings.Contains(got, w) {
				return
			}
		}
		t.Errorf("%s: %s", what, got)
	}

	var nodes []*harness.Process
	for i := range m.Hosts {
		nodes = append(nodes, node(m.Space(i), "--masterauth", e2e.NetworkSecret))
	}
	formed()
	for _, host := range m.Hosts {
		refused("a client", in(stranger, cli, "-h", host, "set", "k", "v"), "DENIED")
		refused("a reader of the metrics", in(stranger, curl, "-s", "-m", "5", "http://"+host+":26379/metrics"), "protected")
	}
	for _, secret := range [][]string{nil, {"--masterauth", "a guess"}} {
		uninvited := node(stranger, secret...)
		e2e.Eventually(t, "the uninvited node says why it isn't let in", func() error {
			if log := uninvited.LogTail(50); !strings.Contains(log, "masterauth") || !strings.Contains(log, "waiting to form or join a cluster") {
				return errors.New(log)
			}
			return nil
		})
		e2e.Must(t, uninvited.Kill())
	}
	formed() // The cluster still has three nodes.

	// Repeat with TLS on all ports.
	for _, p := range nodes {
		e2e.Must(t, p.Kill())
	}
	ca, other := e2e.NewCA(t, "CA"), e2e.NewCA(t, "another CA")
	secure := func(a *e2e.CA, name string) []string {
		return append(a.Directives(t, name), "--tls-cluster", "yes", "--port", "0", "--tls-port", "6379", "--requirepass", e2e.NetworkPassword)
	}
	// Issue the certificate once, or a starting node could read it while it is being rewritten.
	member := secure(ca, "quorate")
	for i := range m.Hosts {
		node(m.Space(i), member...)
	}
	ca.Directives(t, "client")
	client := []string{"--tls", "--cacert", ca.File("ca.crt"), "--cert", ca.File("client.crt"), "--key", ca.File("client.key")}
	formed(append(client, "--no-auth-warning", "-a", e2e.NetworkPassword)...)
	for _, host := range m.Hosts {
		ping := func(options ...string) string {
			return in(stranger, cli, append(append([]string{"-h", host}, options...), "ping")...)
		}
		refused("a client without TLS", ping(), "Error", "closed")
		refused("a client without a certificate", ping("--tls", "--cacert", ca.File("ca.crt")), "Error", "closed", "alert")
		refused("a client without the password", ping(client...), "NOAUTH")
		if got := ping(append(client, "--no-auth-warning", "-a", e2e.NetworkPassword)...); !strings.Contains(got, "PONG") {
			t.Errorf("a client with all that is asked for: %s", got)
		}
		refused("a reader of the metrics without TLS", in(stranger, curl, "-s", "-m", "5", "-w", "%{http_code}", "http://"+host+":26379/metrics"), "403", "000", "HTTPS")
	}
	for name, a := range map[string]*e2e.CA{"client": ca, "quorate": other} {
		uninvited := node(stranger, secure(a, name)...)
		e2e.Eventually(t, fmt.Sprint("the node with the certificate of ", name, " isn't let in"), func() error {
			if log := uninvited.LogTail(50); !strings.Contains(log, "waiting to form or join a cluster") || !strings.Contains(log, "certificate") {
				return errors.New(log)
			}
			return nil
		})
		e2e.Must(t, uninvited.Kill())
	}
	formed(append(client, "--no-auth-warning", "-a", e2e.NetworkPassword)...)
}
