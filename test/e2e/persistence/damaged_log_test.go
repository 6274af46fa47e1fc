package persistence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// damageLog flips a bit in a killed node's log, the given number of records before the end. Package
// store/wal describes the format.
func damageLog(t *testing.T, c *harness.Cluster, node, behind int) (file string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(c.Node(node).Dir(), "quorate-data", "log", "*.log"))
	e2e.Must(t, err)
	slices.Sort(files)
	file = files[len(files)-1]
	b, err := os.ReadFile(file)
	e2e.Must(t, err)
	var records []int // offsets
	for at := 512; string(b[at:at+8]) == string(b[8:16]); {
		length := int(binary.LittleEndian.Uint64(b[at+24:]))
		if length > 0 {
			records = append(records, at+36+length/2)
		}
		at = (at + 36 + length + 511) / 512 * 512
	}
	if len(records) <= behind {
		t.Fatalf("%s has no records", file)
	}
	b[records[len(records)-1-behind]] ^= 1
	e2e.Must(t, os.WriteFile(file, b, 0o600))
	return file
}

// TestDamagedLogAlone checks that a standalone node refuses to start if acknowledged entries are
// damaged, and prints their location and the repair command. After the repair, only the damaged
// part is missing.
func TestDamagedLogAlone(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t)
	for i := range 20 {
		e2e.Text(t, c.Addr(0), "SET", fmt.Sprint("k", i), "v")
	}
	e2e.Must(t, c.Kill(0))
	file := damageLog(t, c, 0, 0)
	e2e.Must(t, c.Node(0).Start())
	waitExit(t, c, 0, "a start with a damaged log")
	command := "quorate log repair --dir " + filepath.Join(c.Node(0).Dir(), "quorate-data")
	for _, want := range []string{file + ", offset ", "Acknowledged writes after that point may be lost", command} {
		if tail := c.Node(0).LogTail(5); !strings.Contains(tail, want) {
			t.Errorf("no %q in\n%s", want, tail)
		}
	}
	bin, err := harness.Binary()
	e2e.Must(t, err)
	if out, err := e2e.RunTool("", bin, "recover", "--dir", c.Node(0).Dir(), "--yes"); !strings.Contains(fmt.Sprint(out, err), command) {
		t.Errorf("recover does not name the repair: %v\n%s", err, out)
	}
	out, err := e2e.RunTool("", bin, strings.Fields(command)[1:]...)
	if err != nil || !strings.Contains(out, "The damaged data is kept as "+file+".damaged-") {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(context.Background()))
	if n, _ := e2e.Reply(t, c.Addr(0), "DBSIZE").Int(); n != 19 {
		t.Errorf("%d of 20 keys are there, want all but the last", n)
	}
}

// TestDamagedPrimaryOfPair checks that the primary names its replica as the way out. If the operator
// repairs the log anyway, the replica must not keep the lost writes in place of new ones.
func TestDamagedPrimaryOfPair(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 2})
	primary, replica := c.Addr(0), c.Addr(1)
	e2e.ReplicaOf(t, replica, primary)
	// The repair drops the end of the log, which must not include the replica's admission.
	e2e.Eventually(t, "the replica has joined", e2e.ReplicationFieldIs(replica, "master_link_status", e2e.Contains("up")))
	sizeIs := func(keys string) func() error {
		return func() error {
			if r, err := e2e.Ask(replica, "INFO", "keyspace"); !strings.Contains(string(r.Str), "db0:keys="+keys+",") {
				return fmt.Errorf("the replica has %q, %v", r.Raw, err)
			}
			return nil
		}
	}
	for i := range 100 {
		e2e.Text(t, primary, "SET", fmt.Sprint("k", i), "v")
	}
	e2e.Eventually(t, "the replica has all keys", sizeIs("100"))
	e2e.Must(t, c.Kill(0))
	damageLog(t, c, 0, 50)
	e2e.Must(t, c.Node(0).Start())
	waitExit(t, c, 0, "a start with a damaged log")
	if tail := c.Node(0).LogTail(5); !strings.Contains(tail, "REPLICAOF NO ONE FORCE") {
		t.Errorf("the replica is not mentioned in\n%s", tail)
	}
	bin, err := harness.Binary()
	e2e.Must(t, err)
	_, err = e2e.RunTool("", bin, "log", "repair", "--dir", c.Node(0).Dir())
	e2e.Must(t, errors.Join(err, c.Restart(0)))
	e2e.AwaitText(t, primary, "SET", "new", "v")
	e2e.Eventually(t, "the replica has the primary's keys", sizeIs(string(e2e.Reply(t, primary, "DBSIZE").Str)))
}

// TestDamagedLogInCluster checks that a node with a damaged log starts and recovers from the other
// nodes.
func TestDamagedLogInCluster(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t)
		own := e2e.Shards(t, c)
		for i := range 60 {
			e2e.Text(t, c.Addr(i%3), "SET", own[i%3].Key("k", i), "v")
		}
		for i := range c.Len() {
			e2e.Must(t, c.Kill(i))
		}
		damageLog(t, c, 0, 1) // Damage to the last record would look like an interrupted write.
		for i := range c.Len() {
			e2e.Must(t, c.Restart(i))
		}
		e2e.Must(t, c.WaitReady(context.Background()))
		e2e.Shards(t, c)
		e2e.AwaitEqualReplicas(t, c)
		e2e.Eventually(t, "all replicas vote", func() error { return recovering(c) })
		for _, want := range []string{"the log was damaged: this node continues", "this replica resumes voting"} {
			if tail := c.Node(0).LogTail(1000); !strings.Contains(tail, want) {
				t.Errorf("no %q in\n%s", want, tail)
			}
		}
		for i := range 60 {
			if got := e2e.Text(t, c.Addr(i%3), "GET", own[i%3].Key("k", i)); got != "v" {
				t.Errorf("GET of key %d is %q", i, got)
			}
		}
		killAll(t, c) // The recovery must not run again.
		e2e.Must(t, recovering(c))
		if len(damagedFiles(t, c)) == 0 {
			t.Error("the damaged files are gone from a disk that has room")
		}
	})
}

// damagedFiles returns the damaged files that a repair has preserved on the first node.
func damagedFiles(t *testing.T, c *harness.Cluster) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(c.Node(0).Dir(), "quorate-data", "log", "*.damaged-*"))
	e2e.Must(t, err)
	return files
}

// TestDamagedFilesFillDisk lets the files preserved by a repair reduce free space below the
// minimum. They are kept while they may hold the only copy of some data, and are then deleted.
func TestDamagedFilesFillDisk(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, "86m") // two segments of 32 MB leave 22 MB
	c := e2e.StartCluster(t, "--quorate-min-free-bytes", "24mb")
	own := e2e.Shards(t, c)
	for i := range 6 {
		e2e.Text(t, c.Addr(i%3), "SET", own[i%3].Key("k", i), "v")
	}
	for i := range c.Len() {
		e2e.Must(t, c.Kill(i))
	}
	damageLog(t, c, 0, 1)
	dir := c.Node(0).Dir()
	if out, err := exec.Command("cp", "-a", dir, filepath.Join(disk, "node")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	e2e.Must(t, errors.Join(os.RemoveAll(dir), os.Symlink(filepath.Join(disk, "node"), dir), c.Restart(0)))
	e2e.Eventually(t, "the node has had a full disk for a while, and nobody to ask", func() error {
		if tail := c.Node(0).LogTail(1000); !strings.Contains(tail, "writes are refused") || !strings.Contains(tail, "the log was damaged") || !strings.Contains(tail, "waiting for other nodes") {
			return errors.New("its log doesn't say so")
		}
		return nil
	})
	if len(damagedFiles(t, c)) == 0 {
		t.Fatal("the damaged files are gone before another node was heard")
	}
	e2e.Must(t, errors.Join(c.Restart(1), c.Restart(2)))
	e2e.Eventually(t, "the node is complete", func() error {
		r, err := e2e.Ask(c.Addr(0), "INFO", "quorate")
		if !strings.Contains(string(r.Str), "cluster_complete:yes") {
			return errors.Join(err, fmt.Errorf("it has kept %q, and says\n%s", damagedFiles(t, c), r.Str))
		}
		return nil
	})
	e2e.AwaitEqualReplicas(t, c)
}

// recovering returns an error while a replica is recovering from damage.
func recovering(c *harness.Cluster) error {
	for i := range c.Len() {
		groups, err := e2e.GroupInfo(c.Addr(i))
		if err != nil {
			return err
		}
		for name, g := range groups {
			if g["state"] == "recovering" {
				return fmt.Errorf("%s of node %d recovers", name, i)
			}
		}
	}
	return nil
}
