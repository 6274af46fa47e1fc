package operations

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// movesShards uses rladmin to place shards and to choose their primaries. db:1 has replicas on all
// three machines.
func (m *managed) movesShards(t *testing.T) {
	t.Helper()
	master := func(database string) (shard, node string) {
		t.Helper()
		e2e.Eventually(t, "it has a master", func() error {
			rows := m.table(1, "shards")
			i := slices.IndexFunc(rows, func(r []string) bool { return r[0] == database && r[4] == "master" })
			if i < 0 {
				return fmt.Errorf("%v", rows)
			}
			shard, node = rows[i][2], strings.TrimPrefix(rows[i][3], "node:")
			return nil
		})
		return shard, node
	}
	shard, was := master("db:1")
	if text := m.types(2, "", "failover", "db", "db:1", "shard", shard, "immediate"); text != "Executing shard fail-over: O.\nFinished successfully\n" {
		t.Errorf("failover: %q", text)
	}
	e2e.Eventually(t, "another machine leads", func() error {
		if _, now := master("db:1"); now == was {
			return fmt.Errorf("node %s still does", now)
		}
		return nil
	})
	if text := m.types(2, "", "migrate", "db", "db:1", "all_master_shards", "target_node", was); !strings.HasPrefix(text, "Monitoring ") || !strings.HasSuffix(text, "completed - migrate_shards\nDone\n") {
		t.Errorf("migrate: %q", text)
	}
	e2e.Eventually(t, "the first one leads again", func() error {
		if _, now := master("db:1"); now != was {
			return fmt.Errorf("node %s does", now)
		}
		return nil
	})

	// A database with a single replica moves with its data.
	out, err := e2e.RunTool("", os.Getenv("QUORATE_BIN"), "manager", "database", "create", "moves", "--port", "12003", "--dir", m.dir+"/1")
	if err != nil {
		t.Fatalf("%s, %v", out, err)
	}
	rows := m.table(1, "databases")
	id := rows[slices.IndexFunc(rows, func(r []string) bool { return r[1] == "moves" })][0]
	shard, was = master(id)
	to := map[string]string{"1": "2", "2": "3", "3": "1"}[was]
	if _, err := e2e.Ask(m.hosts[0]+":12003", "SET", "k", "kept"); err != nil {
		t.Fatal(err)
	}
	m.types(3, "", "migrate", "shard", shard, "target_node", to)
	if _, now := master(id); now != to {
		t.Errorf("it moved from node %s to %s, and not to %s", was, now, to)
	}
	e2e.Eventually(t, "clients are served", func() error {
		r, err := e2e.Ask(m.hosts[0]+":12003", "GET", "k")
		if err == nil && string(r.Str) != "kept" {
			t.Fatalf("k is %q", r.Raw)
		}
		return err
	})
	e2e.Must(t, exec.CommandContext(t.Context(), os.Getenv("QUORATE_BIN"), "manager", "database", "delete", "moves", "--yes", "--dir", m.dir+"/1").Run())
}
