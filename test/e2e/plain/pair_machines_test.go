package plain

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// TestPairOnMachines connects a primary, a replica and a Sentinel on three machines, using Redis's
// directives for TLS and passwords. The primary's machine then fails.
func TestPairOnMachines(t *testing.T) {
	t.Parallel()
	m := e2e.NewNetwork(t, 3)
	binary, err := harness.Binary()
	e2e.Must(t, err)
	ca := e2e.NewCA(t, "pair")
	start := func(i int, conf string, args ...string) *harness.Process {
		t.Helper()
		dir := t.TempDir()
		files := ca.Directives(t, "server")
		for j := 0; j < len(files); j += 2 {
			conf += strings.TrimPrefix(files[j], "--") + " " + files[j+1] + "\n"
		}
		file := filepath.Join(dir, "redis.conf")
		e2e.Must(t, os.WriteFile(file, []byte(conf+"tls-replication yes\ndir "+dir+"\n"), 0o600))
		p := m.Process(i, filepath.Join(dir, "node"), binary, append([]string{file}, args...)...)
		e2e.Must(t, p.Start())
		return p
	}
	// Only the test itself uses the port without TLS.
	data := "port 6379\ntls-port 6390\nrequirepass " + e2e.NetworkPassword + "\nmasterauth " + e2e.NetworkPassword + "\n"
	primary := start(0, data)
	e2e.Eventually(t, "the primary serves", func() error { return e2e.ErrorOf(m.Ask(0, "SET", "k", "v")) })
	start(1, data+"replicaof "+m.Hosts[0]+" 6390\n")
	says := func(i int, section, want string) func() error {
		return func() error {
			r, err := m.Ask(i, "INFO", section)
			if err == nil && !strings.Contains(string(r.Str), want) {
				err = fmt.Errorf("%s", r.Str)
			}
			return err
		}
	}
	e2e.Eventually(t, "the replica is there", says(1, "replication", "master_link_status:up"))
	start(2, "port 5000\ntls-port 5001\nprotected-mode no\nsentinel monitor mymaster "+m.Hosts[0]+" 6390 1\nsentinel auth-pass mymaster "+e2e.NetworkPassword+"\n", "--sentinel")
	sentinel := m.Hosts[2] + ":5000"
	e2e.Eventually(t, "the primary could be replaced", func() error {
		r, err := e2e.Ask(sentinel, "SENTINEL", "CKQUORUM", "mymaster")
		if err == nil && !strings.HasPrefix(string(r.Str), "OK 1 usable") {
			err = errors.New(string(r.Str))
		}
		return err
	})
	e2e.Eventually(t, "three vote", says(0, "quorate", "\r\nvoters:3\r\n"))
	master := func(want string) {
		t.Helper()
		e2e.Eventually(t, "the Sentinel names "+want, func() error {
			r, err := e2e.Ask(sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
			if got := r.Strings(); err == nil && !slices.Equal(got, []string{want, "6390"}) {
				err = fmt.Errorf("it names %q", got)
			}
			return err
		})
	}
	master(m.Hosts[0])
	// The peer ports accept only TLS, so no data crosses the network in plain text.
	if _, err := wire.Once(t.Context(), m.Hosts[0]+":16379", e2e.ReplyTimeout, "PING"); err == nil {
		t.Error("the port for nodes answers without TLS")
	}
	e2e.Must(t, e2e.ErrorOf(m.Ask(0, "SET", "k", "last")))
	e2e.Must(t, primary.Kill())
	master(m.Hosts[1])
	e2e.Eventually(t, "the replica has taken over with all data", func() error {
		r, err := m.Ask(1, "GET", "k")
		if err == nil && string(r.Str) != "last" {
			err = fmt.Errorf("%q", r.Raw)
		}
		return errors.Join(err, e2e.ErrorOf(m.Ask(1, "SET", "after", "1")))
	})
}

// TestWipedPrimaryWithDump deletes the data directory of the first primary, whose configuration
// names no other node. Its dump.rdb remains, and is outdated.
func TestWipedPrimaryWithDump(t *testing.T) {
	t.Parallel()
	m := e2e.NewNetwork(t, 3)
	binary, err := harness.Binary()
	e2e.Must(t, err)
	start := func(i int, dir string, args ...string) *harness.Process {
		p := m.Process(i, filepath.Join(dir, "node"), binary, append([]string{"--port", "6379", "--dir", dir,
			"--requirepass", e2e.NetworkPassword, "--masterauth", e2e.NetworkPassword}, args...)...)
		e2e.Must(t, p.Start())
		return p
	}
	dir := t.TempDir()
	primary := start(0, dir)
	e2e.Eventually(t, "the primary serves", func() error { return e2e.ErrorOf(m.Ask(0, "SET", "k", "old")) })
	start(1, t.TempDir(), "--replicaof", m.Hosts[0], "6379")
	start(2, t.TempDir(), "--replicaof", m.Hosts[0], "6379")
	e2e.Eventually(t, "three vote", func() error {
		if r, err := m.Ask(0, "INFO", "quorate"); !strings.Contains(string(r.Str), "voters:3") || !strings.Contains(string(r.Str), "cluster_complete:yes") {
			return fmt.Errorf("%s, %v", r.Str, err)
		}
		return nil
	})
	e2e.Must(t, errors.Join(e2e.ErrorOf(m.Ask(0, "SAVE")), primary.Kill(), os.RemoveAll(filepath.Join(dir, "quorate-data"))))
	e2e.Eventually(t, "another node takes a write", func() error {
		if e2e.ErrorOf(m.Ask(1, "SET", "k", "new")) == nil {
			return nil
		}
		return e2e.ErrorOf(m.Ask(2, "SET", "k", "new"))
	})
	e2e.Must(t, primary.Start())
	e2e.Eventually(t, "the node answers", func() error {
		r, err := m.Ask(0, "GET", "k")
		if err = e2e.ErrorOf(r, err); err == nil && string(r.Str) != "new" {
			t.Fatalf("its first answer is %q", r.Raw)
		}
		return err
	})
}
