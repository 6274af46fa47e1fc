package security

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// page fetches a URL with curl in a network namespace, and returns the status and body. The status
// is "000" if there is no response.
func page(ns, url string, args ...string) (status, text string) {
	args = append([]string{"netns", "exec", ns, "curl", "-s", "-m", "20", "-w", "\n%{http_code}", url}, args...)
	out, _ := e2e.RunTool("", "ip", args...) // the status is 000 after an error
	at := strings.LastIndexByte(out, '\n')
	return out[at+1:], out[:max(at, 0)]
}

// TestPagesFromOutside checks which HTTP endpoints another machine can read, as the relevant
// settings change at runtime.
func TestPagesFromOutside(t *testing.T) {
	t.Parallel()
	e2e.Tool(t, "curl")
	cli := e2e.Tool(t, "redis-cli")
	binary, err := harness.Binary()
	e2e.Must(t, err)
	m := e2e.NewNetwork(t, 2)
	server, reader, serverIP := m.Space(0), m.Space(1), m.Host(0)
	dir := filepath.Join(t.TempDir(), "node")
	p := harness.NewProcess("quorate", dir, "ip", "netns", "exec", server, binary, "--dir", dir)
	e2e.Must(t, p.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.LogTail(30))
		}
		e2e.Must(t, p.Kill())
	})
	inside, outside := "http://127.0.0.1:26379", "http://"+serverIP+":26379"
	say := func(want string, args ...string) {
		t.Helper()
		out, err := e2e.RunTool("", "ip", append([]string{"netns", "exec", server, cli, "--no-auth-warning"}, args...)...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("redis-cli %s: %v %s", strings.Join(args, " "), err, out)
		}
	}
	expect := func(ns, url, status, want string, args ...string) {
		t.Helper()
		if s, text := page(ns, url, args...); s != status || !strings.Contains(text, want) {
			t.Errorf("%s %v: %s %.200q, want %s with %q", url, args, s, text, status, want)
		}
	}
	e2e.Eventually(t, "the node is healthy", func() error {
		if s, text := page(server, inside+"/health"); s != "200" || text != "ok\n" {
			return fmt.Errorf("%s %s", s, text)
		}
		return nil
	})

	// Without a password, metrics are local and the status is public.
	expect(server, inside+"/metrics", "200", "quorate_clients ")
	expect(reader, outside+"/metrics", "403", "requirepass")
	expect(reader, outside+"/health", "200", "ok\n")
	expect(reader, outside+"/ready", "200", "ok\n")

	say("OK", "config", "set", "requirepass", "secret")
	say("OK", "-a", "secret", "acl", "setuser", "prometheus", "on", ">figures", "+info")
	expect(server, inside+"/metrics", "200", "quorate_clients ")
	expect(reader, outside+"/metrics", "401", "INFO")
	expect(reader, outside+"/metrics", "401", "INFO", "-u", "prometheus:wrong")
	expect(reader, outside+"/metrics", "200", "quorate_clients ", "-u", "prometheus:figures")
	expect(reader, outside+"/health", "200", "ok\n")
	say("GET /metrics", "-a", "secret", "acl", "log")

	// The endpoints follow the bind addresses, and remain reachable for a local agent.
	say("OK", "-a", "secret", "config", "set", "bind", "127.0.0.1")
	expect(reader, outside+"/health", "000", "")
	expect(server, inside+"/metrics", "200", "quorate_clients ")
	say("OK", "-a", "secret", "config", "set", "bind", serverIP)
	expect(reader, outside+"/metrics", "200", "quorate_clients ", "-u", "prometheus:figures")
	expect(server, inside+"/metrics", "200", "quorate_clients ")

	say("OK", "-a", "secret", "-h", serverIP, "config", "set", "protected-mode", "no")
	expect(reader, outside+"/metrics", "200", "quorate_clients ")

	// A silent HTTP client does not delay shutdown.
	hung := exec.Command("ip", "netns", "exec", reader, "curl", "-s", "telnet://"+serverIP+":26379")
	in, err := hung.StdinPipe()
	e2e.Must(t, err)
	e2e.Must(t, hung.Start())
	e2e.Eventually(t, "the silent reader is connected", func() error {
		out, err := e2e.RunTool("", "ip", "netns", "exec", reader, "cat", "/proc/net/tcp")
		if err == nil && !strings.Contains(out, fmt.Sprintf(":%04X 01 ", 26379)) {
			err = fmt.Errorf("%s", out)
		}
		return err
	})
	e2e.Must(t, p.Stop(e2e.Timeout))
	_ = in.Close()
	_ = hung.Wait() // The server has closed the connection.
}

// TestPagesInFront checks that the HTTP endpoints listen on the remaining addresses if their port
// is in use on one.
func TestPagesInFront(t *testing.T) {
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.2:%d", ports[0]))
	e2e.Must(t, err)
	defer l.Close()
	c := e2e.StartStandalone(t, "--bind", "127.0.0.1", "127.0.0.2", "--quorate-metrics-port", fmt.Sprint(ports[0]))
	e2e.Eventually(t, "the page", func() error {
		out, err := e2e.RunTool("", e2e.Tool(t, "curl"), "-sSf", "-m", "10", fmt.Sprintf("http://127.0.0.1:%d/health", ports[0]))
		if err != nil || out != "ok\n" {
			return fmt.Errorf("%w %s", err, out)
		}
		return nil
	})
	if log := c.LogTails(20); !strings.Contains(log, "cannot serve metrics on one of the addresses") {
		t.Errorf("no warning in\n%s", log)
	}
}
