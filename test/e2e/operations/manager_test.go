package operations

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// managed runs commands on the machines of scripts/manager.sh.
type managed struct {
	t            *testing.T
	dir, rladmin string
	hosts        []string
	offset       int // the port offset between consecutive machines
}

// startManaged starts three machines that are not in a cluster. They need the default ports, so
// they use addresses that no other test uses.
func startManaged(t *testing.T, hosts ...string) *managed {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("other systems have one loopback address")
	}
	binary, err := harness.Binary()
	e2e.Must(t, err)
	m := &managed{t: t, dir: filepath.Join(e2e.SocketDir(t), "m"), hosts: hosts}
	if hosts[0] == hosts[1] {
		m.offset = 100
	}
	t.Setenv("QUORATE_BIN", binary)
	t.Setenv("QUORATE_HOSTS", strings.Join(m.hosts, " "))
	m.rladmin = filepath.Join(t.TempDir(), "rladmin")
	e2e.Must(t, os.Symlink(binary, m.rladmin))
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := filepath.Glob(m.dir + "/*.log")
			for _, name := range logs {
				text, _ := os.ReadFile(name)
				t.Logf("%s:\n%s", name, text[max(0, len(text)-4000):])
			}
		}
		m.script("clean")
	})
	m.script("start", "--empty")
	return m
}

func (m *managed) script(args ...string) string {
	m.t.Helper()
	out, err := e2e.RunTool("", "../../../scripts/manager.sh", append(args, "--dir", m.dir)...)
	if err != nil {
		m.t.Errorf("manager.sh %v: %v\n%s", args, err, out)
	}
	return out
}

// types runs rladmin on a machine, with arguments or with input for its prompt.
func (m *managed) types(machine int, typed string, words ...string) string {
	m.t.Helper()
	cmd := exec.CommandContext(m.t.Context(), m.rladmin, words...)
	cmd.Env = append(os.Environ(), fmt.Sprintf("QUORATE_MANAGER_DIR=%s/%d", m.dir, machine))
	cmd.Stdin = strings.NewReader(typed)
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.t.Errorf("rladmin %v on machine %d: %v", words, machine, err)
	}
	return string(out)
}

// at returns the address that corresponds to a default port on a machine.
func (m *managed) at(machine, port int) string {
	return fmt.Sprintf("%s:%d", m.hosts[machine-1], port+(machine-1)*m.offset)
}

// posts sends a request to a machine as curl -k does, with HTTP/2.
func (m *managed) posts(machine int, path, body string) {
	m.t.Helper()
	client := &http.Client{Timeout: e2e.ReplyTimeout, Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(m.t.Context(), http.MethodPost, "https://"+m.at(machine, 9443)+path, bytes.NewReader([]byte(body)))
	e2e.Must(m.t, err)
	req.SetBasicAuth("admin@redis.com", "redis123")
	resp, err := client.Do(req)
	e2e.Must(m.t, err)
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK || resp.ProtoMajor != 2 {
		m.t.Fatalf("POST %s: %s %s, %s, %v", path, resp.Proto, resp.Status, text, err)
	}
}

// table splits a section of the status into fields, without its two heading lines.
func (m *managed) table(machine int, section string) (rows [][]string) {
	m.t.Helper()
	for _, line := range strings.Split(strings.TrimSpace(m.types(machine, "", "status", section)), "\n")[2:] {
		rows = append(rows, strings.Fields(line))
	}
	return rows
}

// TestManager follows the first steps with Redis Enterprise: create a three-machine cluster and two
// databases, and then lose a machine.
func TestManager(t *testing.T) {
	t.Run("an address each", func(t *testing.T) { learn(t, "127.77.0.1", "127.77.0.2", "127.77.0.3") })
	t.Run("one address", func(t *testing.T) { learn(t, "127.77.0.4", "127.77.0.4", "127.77.0.4") }) // as on macOS
}

func learn(t *testing.T, hosts ...string) {
	m := startManaged(t, hosts...)
	is := func(got, want string) {
		t.Helper()
		if got != want {
			t.Fatalf("%q, want %q", got, want)
		}
	}
	is(m.types(1, "", strings.Fields("cluster create name cluster.local username admin@redis.com password redis123")...), "Creating a new cluster... ok\n")
	m.posts(2, "/v1/bootstrap/join_cluster", `{"action":"join_cluster","cluster":{"nodes":["`+m.hosts[0]+`"]},"credentials":{"username":"admin@redis.com","password":"redis123"}}`)
	e2e.Eventually(t, "the second machine has joined", func() error {
		// The first machine lists a new one before it has finished joining.
		out, err := e2e.RunTool("", os.Getenv("QUORATE_BIN"), "manager", "status", "nodes", "--dir", m.dir+"/2")
		if err == nil && strings.Count(out, "machine:") != 2 {
			err = errors.New(out)
		}
		return err
	})
	text := m.types(3, "cluster join nodes "+m.at(2, 9443)+" username admin@redis.com password redis123\nstatus\nexit\n")
	at := 0
	for _, want := range []string{"Joining cluster... ok\n", "CLUSTER NODES:\n", "*node:3 ", "\nDATABASES:\n", "\nENDPOINTS:\n", "\nSHARDS:\n"} {
		i := strings.Index(text[at:], want)
		if i < 0 {
			t.Fatalf("there is no %q in its place: %s", want, text)
		}
		at += i
	}

	for i, port := range []int{12000, 12001} {
		m.posts(i+1, "/v1/bdbs", fmt.Sprintf(`{"name":"db-%d","memory_size":104857600,"replication":true,"port":%d}`, i+1, port))
		e2e.Eventually(t, "clients are served", func() error { return e2e.ErrorOf(e2e.Ask(m.at(3, port), "SET", "k", strconv.Itoa(port))) })
	}
	e2e.Eventually(t, "each database has a master and a copy on another machine", func() error {
		rows, places, ids := m.table(2, "shards"), map[string]bool{}, map[string]bool{}
		masters := slices.DeleteFunc(slices.Clone(rows), func(r []string) bool { return r[4] != "master" })
		for _, r := range rows {
			places[r[0]+r[3]], ids[r[2]] = true, true
		}
		if len(rows) != 4 || len(masters) != 2 || len(places) != 4 || len(ids) != 4 {
			return fmt.Errorf("%v", rows)
		}
		return nil
	})

	// A command returns only when its change is complete.
	out, err := e2e.RunTool("", os.Getenv("QUORATE_BIN"), "manager", "database", "create", "solo", "--port", "12002", "--dir", m.dir+"/1")
	if err != nil || !strings.Contains(out, "solo is active: redis-cli -h 127.77.0.") {
		t.Fatalf("%s, %v", out, err)
	}
	for i := range hosts {
		e2e.Eventually(t, "a database on one machine is reached at each", func() error { return e2e.ErrorOf(e2e.Ask(m.at(i+1, 12002), "GET", "k")) })
	}
	e2e.Must(t, exec.CommandContext(t.Context(), os.Getenv("QUORATE_BIN"), "manager", "database", "delete", "solo", "--yes", "--dir", m.dir+"/1").Run())

	m.movesShards(t)
	m.locksOut(t)
	m.script("kill", "1")
	e2e.Eventually(t, "the others show it", func() error {
		rows := m.table(2, "nodes")
		leads := slices.ContainsFunc(rows, func(r []string) bool { return r[1] == "master" && r[len(r)-1] == "OK" })
		if text := strings.Join(rows[0], " "); !strings.Contains(text, "DOWN, last seen ") || !leads {
			return fmt.Errorf("%v", rows)
		}
		return nil
	})
	e2e.Eventually(t, "clients are served again", func() error {
		return m.has(2, "12000")
	})
	e2e.Eventually(t, "the status names the cause and what may fail next", func() error {
		out, err := e2e.RunTool("", os.Getenv("QUORATE_BIN"), "manager", "status", "--dir", m.dir+"/2")
		if err != nil || !strings.HasPrefix(out, "Machine 1 is down: if machine 2 or 3 fails, db-1 and db-2 become unavailable.") || !strings.Contains(out, "Restart machine 1.") {
			return fmt.Errorf("%s, %v", out, err)
		}
		return nil
	})
	m.script("restart", "1")
	complete := func() error {
		if text := m.script("status"); strings.Count(text, "OK\n") != 7 { // machines and shards
			return fmt.Errorf("%s", text)
		}
		return nil
	}
	e2e.Eventually(t, "it is back", complete)

	m.script("stop")
	m.script("start")
	e2e.Eventually(t, "all are back", complete)
	for i := range hosts {
		e2e.Must(t, m.has(i+1, "12000"))
	}

	if text := m.types(1, "", "node", "3", "remove"); !strings.HasSuffix(text, "\nOK\n") {
		t.Fatal(text)
	}
	e2e.Eventually(t, "nothing of the cluster is left on a machine that was removed", func() error {
		left, err := filepath.Glob(m.dir + "/3/*.pem")
		if conn, err := net.Dial("tcp", m.at(3, 12000)); err == nil {
			return errors.Join(errors.New("clients are let in"), conn.Close())
		}
		if len(left) > 0 || err != nil {
			return fmt.Errorf("%v %v", left, err)
		}
		// The machine's manager has been reset, and can join again.
		if out, err := e2e.RunTool("", os.Getenv("QUORATE_BIN"), "manager", "status", "--dir", m.dir+"/3"); err == nil || !strings.Contains(out, "is not in a cluster") {
			return errors.New(out)
		}
		return nil
	})
	is(m.types(3, "", strings.Fields("cluster join nodes "+m.at(1, 9443)+" username admin@redis.com password redis123")...), "Joining cluster... ok\n")
}

// has returns nil if the database on a machine's port 12000 contains the given value.
func (m *managed) has(machine int, value string) error {
	r, err := e2e.Ask(m.at(machine, 12000), "GET", "k")
	if err == nil && string(r.Str) != value {
		err = fmt.Errorf("%q", r.Raw)
	}
	return err
}
