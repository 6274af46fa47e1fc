package migration

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

var recordReleased = flag.Bool("e2e.record-released", false, "make the data directories of the first release in testdata anew")

// releasedData holds small data directories of the first release, which every later build must open
// without loss. Each tar archive includes the digest of its data, which a backup must match too.
const releasedData = "testdata/released"

// releasedHost returns the address of a recorded node. It is stored in the cluster's slot map, so
// it must be free on every machine.
func releasedHost(i int) string { return fmt.Sprintf("127.77.0.%d", i+1) }

const releasedPort = 16379

// releasedNodes are the nodes of a data directory: one in plain mode, or a cluster.
func releasedNodes(t *testing.T, dir, program string, nodes int) []*harness.Process {
	t.Helper()
	var all []*harness.Process
	initial := []string{"--quorate-initial-nodes"}
	for i := range nodes {
		initial = append(initial, releasedHost(i)+":"+strconv.Itoa(releasedPort))
	}
	for i := range nodes {
		name := fmt.Sprint("node", i+1)
		args := []string{"--bind", releasedHost(i), "--port", strconv.Itoa(releasedPort), "--dir", filepath.Join(dir, name), "--save", "",
			"--quorate-metrics-port", "0", "--enable-debug-command", "yes", "--protected-mode", "no"}
		if nodes > 1 {
			args = append(append(args, "--cluster-enabled", "yes"), initial...)
		}
		p := harness.NewProcess(name, filepath.Join(dir, name), program, args...)
		e2e.Must(t, p.Start())
		t.Cleanup(func() { _ = p.Kill() }) // it has ended unless the test failed
		all = append(all, p)
	}
	return all
}

func releasedAddr(i int) string { return releasedHost(i) + ":" + strconv.Itoa(releasedPort) }

// releasedDigest waits until all nodes have loaded the same data, and returns its digest.
func releasedDigest(t *testing.T, nodes int, want string) string {
	t.Helper()
	digest := ""
	e2e.Eventually(t, "all nodes have the data", func() error {
		digest = ""
		for i := range nodes {
			r, err := e2e.Ask(releasedAddr(i), "DEBUG", "DIGEST")
			if err != nil {
				return err
			}
			d := string(r.Str)
			if strings.Trim(d, "0") == "" || digest != "" && d != digest || want != "" && d != want {
				return fmt.Errorf("%s has %s, want %s%s", releasedAddr(i), d, digest, want)
			}
			digest = d
		}
		return nil
	})
	return digest
}

// releasedCommands write every kind of value, in small and in large forms. {n} is replaced.
var releasedCommands = []string{
	"SET s:{n} value-{n}", "SET i:{n} {n}", "APPEND a:{n} some-text", "SETBIT b:{n} 99 1", "PFADD p:{n} x y z {n}", "SET e:{n} v PXAT 4102444800000",
	"RPUSH l:{n} a b {n} d", "SADD n:{n} 1 2 {n}", "SADD t:{n} a b {n}", "ZADD z:{n} 1.5 a -inf b {n} c", "HSET h:{n} f v g {n}", "GEOADD g:{n} 13.4 52.5 x",
	"XADD x:{n} 1-{n} f v", "XGROUP CREATE x:{n} group 0", "XREADGROUP GROUP group c STREAMS x:{n} >",
	"RPUSH long-list e{n}e{n}e{n}e{n}e{n}e{n}e{n}e{n}", "ZADD large-set {n} member-{n}", "HSET large-hash field-{n} {n}",
}

func writeReleased(t *testing.T, nodes, from, to int) {
	t.Helper()
	for n := from; n < to; n++ {
		for _, c := range releasedCommands {
			args := strings.Fields(strings.ReplaceAll(c, "{n}", strconv.Itoa(n)))
			e2e.Eventually(t, c, func() (err error) {
				for i := range nodes { // one of them leads the slot
					if _, err = e2e.Ask(releasedAddr(i), args...); err == nil {
						return nil
					}
				}
				return err
			})
		}
	}
}

// TestReleasedData opens each recorded data directory twice with the current build.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("the nodes need loopback addresses of their own")
	}
	current, err := harness.Binary()
	e2e.Must(t, err)
	for _, c := range []struct {
		name   string
		nodes  int
		killed bool
	}{{"plain-stopped", 1, false}, {"plain-killed", 1, true}, {"cluster", 3, false}} {
		packed, err := filepath.Abs(filepath.Join(releasedData, c.name+".tar.gz"))
		e2e.Must(t, err)
		if *recordReleased {
			recordReleasedData(t, packed, c.nodes, c.killed)
		}
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, packed, dir)
			want, err := os.ReadFile(filepath.Join(dir, "digest"))
			e2e.Must(t, err)
			for range 2 {
				nodes := releasedNodes(t, dir, current, c.nodes)
				releasedDigest(t, c.nodes, string(want))
				for _, p := range nodes {
					e2e.Must(t, p.Stop(e2e.Timeout))
				}
			}
		})
	}
	t.Run("backup", func(t *testing.T) {
		dir := t.TempDir()
		unpack(t, filepath.Join(releasedData, "cluster.tar.gz"), dir)
		want, err := os.ReadFile(filepath.Join(dir, "digest"))
		e2e.Must(t, err)
		c := e2e.StartStandalone(t)
		out, err := exec.Command(current, "restore", "--from", filepath.Join(dir, "backup"), "--to", c.Addr(0), "--verify").CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if got := e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST"); got != string(want) {
			t.Errorf("the backup has %s, want %s", got, want)
		}
	})
}

func unpack(t *testing.T, packed, dir string) {
	t.Helper()
	if out, err := exec.Command("tar", "-xSzf", packed, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", packed, err, out)
	}
}

// recordReleasedData creates a data directory with the first release.
func recordReleasedData(t *testing.T, packed string, nodes int, killed bool) {
	t.Helper()
	old, dir := e2e.ReleasedBinary(t), t.TempDir()
	all := releasedNodes(t, dir, old, nodes)
	writeReleased(t, nodes, 1, 40)
	for i := range nodes {
		// Take snapshots, so that later writes exist only in the log.
		_, err := e2e.Ask(releasedAddr(i), "BGREWRITEAOF")
		e2e.Must(t, err)
	}
	writeReleased(t, nodes, 40, 60)
	e2e.Must(t, os.WriteFile(filepath.Join(dir, "digest"), []byte(releasedDigest(t, nodes, "")), 0o644))
	parts := []string{"digest"}
	if nodes > 1 {
		out, err := exec.Command(old, "backup", "--from", releasedAddr(0), "--to", filepath.Join(dir, "backup")).CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		parts = append(parts, "backup")
	}
	for _, p := range all {
		if killed {
			e2e.Must(t, p.Kill())
		} else {
			e2e.Must(t, p.Stop(e2e.Timeout))
		}
		parts = append(parts, p.Name())
	}
	e2e.Must(t, os.MkdirAll(filepath.Dir(packed), 0o755))
	args := append([]string{"-cSzf", packed, "--owner=0", "--group=0", "-C", dir}, parts...)
	if out, err := exec.CommandContext(context.Background(), "tar", args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
