package plain

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestPrimaryLosesItsDisk restarts the original primary, whose configuration has no replicaof, with
// an empty disk. It must rejoin the others, and acknowledge only writes that they also have.
func TestPrimaryLosesItsDisk(t *testing.T) {
	t.Parallel()
	m := e2e.NewNetwork(t, 3)
	binary, err := harness.Binary()
	e2e.Must(t, err)
	nodes, dirs := make([]*harness.Process, 3), make([]string, 3)
	for i := range nodes {
		dirs[i] = t.TempDir()
		conf := "dir " + dirs[i] + "\nrequirepass " + e2e.NetworkPassword + "\nmasterauth " + e2e.NetworkPassword + "\nreplica-read-only no\nreplica-serve-stale-data no\n"
		if i > 0 {
			conf += "replicaof " + m.Hosts[0] + " 6379\n"
		}
		file := filepath.Join(t.TempDir(), "redis.conf")
		e2e.Must(t, os.WriteFile(file, []byte(conf), 0o600))
		nodes[i] = m.Process(i, filepath.Join(filepath.Dir(file), "node"), binary, file)
		e2e.Must(t, nodes[i].Start())
		e2e.Eventually(t, "a server answers", func() error { return e2e.ErrorOf(m.Ask(i, "PING")) })
	}
	complete := func() error {
		r, err := m.Ask(1, "INFO", "quorate")
		if err == nil && (!strings.Contains(string(r.Str), "\r\nvoters:3\r\n") || !strings.Contains(string(r.Str), "cluster_complete:yes")) {
			err = fmt.Errorf("%s", r.Str)
		}
		return err
	}
	e2e.Eventually(t, "three vote", complete)
	e2e.Must(t, e2e.ErrorOf(m.Ask(0, "SET", "before", "1")))
	e2e.Must(t, nodes[0].Kill())
	e2e.Eventually(t, "another one leads", func() error { return e2e.ErrorOf(m.Ask(1, "SET", "meanwhile", "1")) })
	files, err := os.ReadDir(dirs[0])
	e2e.Must(t, err)
	for _, f := range files {
		e2e.Must(t, os.RemoveAll(filepath.Join(dirs[0], f.Name())))
	}
	e2e.Must(t, nodes[0].Start())
	acknowledged := []string{"before", "meanwhile"}
	e2e.Eventually(t, "its writes are those of all", func() error {
		key := "late" + strconv.Itoa(len(acknowledged))
		r, err := m.Ask(0, "SET", key, "1")
		if err != nil {
			return err
		}
		if string(r.Str) != "OK" {
			return fmt.Errorf("%q", r.Str)
		}
		if acknowledged = append(acknowledged, key); len(acknowledged) < 100 {
			return errors.New("more")
		}
		return nil
	})
	for _, key := range acknowledged {
		if r, err := m.Ask(1, "GET", key); err != nil || string(r.Str) != "1" {
			t.Fatalf("%s was acknowledged by the node that had lost its disk: %q %v", key, r.Raw, err)
		}
	}
	e2e.Eventually(t, "three vote again", complete)
}
