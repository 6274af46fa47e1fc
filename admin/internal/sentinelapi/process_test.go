package sentinelapi_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/admin/internal/sentinelapi"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/transport"
)

// startProcess starts a Sentinel whose servers are unreachable. It also returns its address and a
// function that reads its log.
func startProcess(t *testing.T, conf string) (p *sentinelapi.Process, addr string, lines func() []string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sentinel.conf")
	if err := os.WriteFile(path, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(config.Invocation{File: path}, nil, config.Options{Sentinel: true})
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var log []string
	adm := &admin.Admin{Config: cfg, Started: time.Now(), RunID: strings.Repeat("a", 40), Warn: func(string, ...any) {}}
	adm.Counters = admin.NewCounters(metrics.New(func() []metrics.GroupFigures { return nil }, func() metrics.ServerFigures { return metrics.ServerFigures{} }), cfg)
	p = admin.NewSentinelProcess(admin.SentinelOptions{Admin: adm,
		Join: func(context.Context, *config.SentinelMaster, int) (*node.Node, error) {
			return nil, errors.New("nobody there")
		},
		Forget: func(string) error { return nil },
		Log: func(_ bool, line string) {
			mu.Lock()
			defer mu.Unlock()
			log = append(log, line)
		}})
	table := p.Table()
	srv := transport.New(transport.Options{Router: sentinelapi.NoGroups{}, Table: table, Users: security.NewUsers(transport.SecurityCommands(table)), Sentinel: true, Databases: 1})
	addrs, err := srv.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(srv); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = srv.Close(ctx)
	})
	return p, addrs[0].String(), func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(log)
	}
}

func waitFor(t *testing.T, what string, holds func() bool) {
	t.Helper()
	poll.True(t, 20*time.Second, what, holds)
}

// TestSentinelProcessUnreached checks that an unreachable server has its configured address, counts
// as down after the configured time, and can be removed.
func TestSentinelProcessUnreached(t *testing.T) {
	p, addr, lines := startProcess(t, "sentinel monitor m 127.0.0.1 6379 2\nsentinel down-after-milliseconds m 50\n")
	ask := func(words string) string {
		t.Helper()
		return line(t, dial(t, addr), words+"\r\n")
	}
	if got := ask("SENTINEL GET-MASTER-ADDR-BY-NAME m"); got != "*2" {
		t.Errorf("the address: %q", got)
	}
	waitFor(t, "+sdown", func() bool { return slices.Contains(lines(), "+sdown master m 127.0.0.1 6379") })
	if got := ask("SENTINEL CKQUORUM m"); !strings.HasPrefix(got, "-NOQUORUM 1 usable Sentinels. ") {
		t.Errorf("CKQUORUM: %q", got)
	}
	if got := ask("SENTINEL FAILOVER m"); got != "-"+sentinelapi.NoGoodReplica {
		t.Errorf("FAILOVER: %q", got)
	}
	if got := ask("SENTINEL MONITOR n 127.0.0.1 7000 1"); got != "+OK" {
		t.Errorf("MONITOR: %q", got)
	}
	if got := ask("SENTINEL SET n auth-pass secret quorum 3"); got != "+OK" {
		t.Errorf("SET: %q", got)
	}
	if got := ask("SENTINEL REMOVE m"); got != "+OK" {
		t.Errorf("REMOVE: %q", got)
	}
	text, err := os.ReadFile(p.ConfigFile())
	if err != nil || strings.Contains(string(text), " m ") || !strings.Contains(string(text), "\nsentinel monitor n 127.0.0.1 7000 3\n") ||
		!strings.Contains(string(text), "\nsentinel auth-pass n secret\n") || !strings.Contains(string(text), "\nsentinel myid "+p.ID()+"\n") {
		t.Errorf("the file: %v\n%s", err, text)
	}
	all := strings.Join(lines(), "\n")
	for _, want := range []string{"+monitor master m 127.0.0.1 6379 quorum 2", "cannot monitor master m 127.0.0.1 6379 yet: nobody there",
		"+set master n 127.0.0.1 7000 auth-pass ******", "-monitor master m 127.0.0.1 6379"} {
		if !strings.Contains(all, want) {
			t.Errorf("the log lacks %q:\n%s", want, all)
		}
	}
}

// TestSentinelScripts checks that scripts get their arguments verbatim, are retried on request, and
// are killed after the timeout.
func TestSentinelScripts(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text), 0o700); err != nil {
			t.Fatal(err)
		}
		return path
	}
	said := filepath.Join(dir, "said")
	notify := write("notify", fmt.Sprintf("for a in \"$@\"; do echo \"<$a>\"; done >>%s\n", said))
	// It exits with 1 twice.
	again := write("again", fmt.Sprintf("echo x >>%s/runs; test $(wc -l <%s/runs) -ge 3\n", dir, dir))
	p, addr, lines := startProcess(t, "sentinel monitor m 127.0.0.1 6379 2\nsentinel notification-script m "+notify+"\n")
	if got := line(t, dial(t, addr), "SENTINEL DEBUG script-retry-delay 1\r\n"); got != "+OK" {
		t.Fatalf("DEBUG: %q", got)
	}
	waitFor(t, "the script got +monitor", func() bool {
		text, _ := os.ReadFile(said)
		return string(text) == "<+monitor>\n<master m 127.0.0.1 6379 quorum 2>\n"
	})
	p.AddScript(again, "$(touch "+dir+"/shell)")
	waitFor(t, "three runs", func() bool {
		text, _ := os.ReadFile(filepath.Join(dir, "runs"))
		return string(text) == "x\nx\nx\n"
	})
	if _, err := os.Stat(filepath.Join(dir, "shell")); err == nil {
		t.Error("a shell has read the arguments")
	}
	p.AddScript(write("bad", "exit 3\n"))
	waitFor(t, "-script-error", func() bool { return slices.Contains(lines(), "-script-error "+filepath.Join(dir, "bad")+" 0 3") })
	if got := line(t, dial(t, addr), "SENTINEL DEBUG script-max-runtime 300\r\n"); got != "+OK" {
		t.Fatalf("DEBUG: %q", got)
	}
	p.AddScript(write("hangs", "exec sleep 60\n"))
	waitFor(t, "-script-timeout", func() bool {
		return slices.ContainsFunc(lines(), func(l string) bool { return strings.HasPrefix(l, "-script-timeout "+filepath.Join(dir, "hangs")) })
	})
	waitFor(t, "a killed script waits for its next run", func() bool { running, all := p.CountScripts(); return running <= 1 && all == 1 })
}

// TestSentinelHasNoNode checks that the commands shared with data nodes work without a node.
func TestSentinelHasNoNode(t *testing.T) {
	_, addr, _ := startProcess(t, "sentinel monitor m 127.0.0.1 6379 2\naclfile "+filepath.Join(t.TempDir(), "missing", "users.acl")+"\n")
	for _, words := range []string{"INFO", "INFO all", "INFO everything", "INFO default", "INFO server", "INFO clients", "INFO stats", "INFO cpu", "INFO sentinel"} {
		if got := line(t, dial(t, addr), words+"\r\n"); len(got) < 3 || got[0] != '$' {
			t.Errorf("%s: %q", words, got)
		}
	}
	if got := line(t, dial(t, addr), "ACL SAVE\r\n"); !strings.HasPrefix(got, "-ERR There was an error trying to save the ACLs.") {
		t.Errorf("ACL SAVE: %q", got)
	}
	if got := line(t, dial(t, addr), "ACL LOAD\r\n"); !strings.HasPrefix(got, "-") {
		t.Errorf("ACL LOAD: %q", got)
	}
	if got := line(t, dial(t, addr), "PING\r\n"); got != "+PONG" {
		t.Errorf("PING: %q", got)
	}
}

// line sends a request and returns the first line of the reply, or the error text.
func line(t *testing.T, c net.Conn, send string) string {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.WriteString(c, send); err != nil {
		return err.Error()
	}
	var text []byte
	for b := make([]byte, 1); b[0] != '\n'; text = append(text, b[0]) {
		// Do not read past the line.
		if _, err := c.Read(b); err != nil {
			return err.Error()
		}
	}
	return strings.TrimSpace(string(text))
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}
