package databases

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
)

// shortPause is what a client may notice that connects again and tries again: a member has begun anew meanwhile.
const shortPause = 5 * time.Second

// hand is a server that somebody has started by hand.
type hand struct {
	port  int
	on    []int           // machines
	off   bool            // it isn't to be adopted after all
	lines []string        // of its configuration, beside the usual ones
	nodes []chan struct{} // closed when their processes have ended
	pids  []int
}

// TestAdopt has databases take the place of servers that were started by hand, one with a node and one with three, on the only machines there
// are. Programs write all the while, and the manager that leads is killed. A third server is given
// back before it is a database.
func TestAdopt(t *testing.T) {
	w := begin(t, 3)
	const secret = "a password of clients"
	all := []*hand{{port: 6379, on: []int{0}}, {port: 7000, on: []int{0, 1, 2}}, {port: 8000, on: []int{1}, off: true}}
	programs := map[*hand]*writers{}
	for _, h := range all {
		w.byHand(h, secret)
		var addresses []string
		for _, i := range h.on {
			addresses = append(addresses, w.machines[i].address)
		}
		programs[h] = writeWith(w.ctx, addresses, h.port, 2, access{password: secret}) // they know no other addresses, ever
		w.until("programs write", func() error {
			if programs[h].all[0].done.Load() == 0 {
				return fmt.Errorf("nothing is acknowledged at port %d", h.port)
			}
			return nil
		})
	}
	request := func(h *hand, password string) map[string]any {
		return map[string]any{"name": fmt.Sprintf("adopted-%d", h.port), "address": fmt.Sprintf("%s:%d", w.machines[h.on[0]].address, h.port), "password": password, "replication": h.off || len(h.on) > 1}
	}
	if err := w.api.ask(w.ctx, w.machines[1].address, http.MethodPost, "/v1/bdbs/adopt", request(all[0], "wrong"), nil); err == nil || !strings.Contains(err.Error(), "invalid_source_password") {
		t.Errorf("with a wrong password: %v", err)
	}
	for _, h := range all {
		w.until("the server is whole", func() error {
			err := w.api.ask(w.ctx, w.machines[1].address, http.MethodPost, "/v1/bdbs/adopt", request(h, secret), nil)
			if err != nil && !strings.Contains(err.Error(), "db_busy") {
				w.t.Fatal(err)
			}
			return err
		})
	}
	for i, h := range all {
		if !h.off {
			continue
		}
		if err := w.api.ask(w.ctx, w.machines[1].address, http.MethodDelete, fmt.Sprintf("/v1/bdbs/%d", i+1), nil, nil); err != nil {
			t.Logf("it was too late to call an adoption off: %v", err)
			h.off = false
		}
	}
	for _, m := range w.machines { // one after the other, so it is also the one that leads
		w.must(m.killManager())
		w.must(m.start())
		time.Sleep(300 * time.Millisecond) // what happens, not what is waited for
	}
	var found []database
	w.until("the databases are as they are wanted", func() error {
		if err := w.api.ask(w.ctx, w.machines[2].address, http.MethodGet, "/v1/bdbs", nil, &found); err != nil {
			return err
		}
		for _, d := range found {
			if d.Status != "active" || d.Reason != "" {
				return fmt.Errorf("%s is %s: %s", d.Name, d.Status, d.Reason)
			}
		}
		return nil
	})
	if len(found) < 2 || len(found[0].Endpoints[0].Addresses) != 1 || len(found[1].Endpoints[0].Addresses) != 3 {
		t.Errorf("there are %+v", found)
	}
	for _, h := range all {
		for _, ended := range h.nodes {
			if h.off {
				w.isAlone(h, secret)
				continue
			}
			select {
			case <-ended:
			case <-time.After(patience):
				t.Fatalf("a node at port %d still runs", h.port)
			}
		}
		p := programs[h]
		was := p.all[0].done.Load()
		w.until("programs go on", func() error {
			if p.all[0].done.Load() < was+10 {
				return fmt.Errorf("nothing more is acknowledged at port %d", h.port)
			}
			return nil
		})
		p.stop()
		n, err := p.check(w.ctx, w.machines[h.on[0]].address, h.port)
		w.must(err)
		longest := max(p.all[0].pause, p.all[1].pause)
		t.Logf("port %d: %d writes were acknowledged, and the longest pause was %s", h.port, n, longest.Round(time.Millisecond))
		if longest > shortPause {
			flaky.Errorf(t, "clients of port %d had to wait for %s", h.port, longest)
		}
	}
	w.until("machines have what they need", func() error { return w.tidy(found) })
}

// isAlone checks that nothing is left at a server of members that it had for a while.
func (w *world) isAlone(h *hand, password string) {
	w.t.Helper()
	c := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("%s:%d", w.machines[h.on[0]].address, h.port), Password: password, Protocol: 2})
	defer c.Close()
	now, err := c.Do(w.ctx, "CLUSTER", "STATE").Text()
	w.must(err)
	if n := strings.Count(now, `"peer_port"`); n != 1 {
		w.t.Errorf("the server has %d nodes: %s", n, now)
	}
	if users, err := c.Do(w.ctx, "ACL", "USERS").StringSlice(); err != nil || len(users) != 1 {
		w.t.Errorf("the server has the users %v %v", users, err)
	}
}

// byHand starts a server's nodes, as somebody does who has never heard of a manager.
func (w *world) byHand(h *hand, password string) {
	w.t.Helper()
	binary, err := harness.Binary()
	w.must(err)
	lines := []string{fmt.Sprint("port ", h.port), fmt.Sprintf("requirepass %q", password), "maxmemory 100mb"}
	if len(h.on) > 1 {
		nodes := "quorate-initial-nodes"
		for _, i := range h.on {
			nodes += fmt.Sprintf(" %s:%d", w.machines[i].address, h.port)
		}
		lines = append(lines, nodes, "masterauth the-nodes-own-secret")
	}
	for _, i := range h.on {
		dir := filepath.Join(filepath.Dir(w.machines[i].dir), fmt.Sprintf("hand-%d-%d", h.port, i))
		w.must(os.Mkdir(dir, 0o700))
		file := filepath.Join(dir, "redis.conf")
		w.must(os.WriteFile(file, []byte(strings.Join(slices.Concat(lines, h.lines, []string{"dir " + dir, "logfile " + dir + ".log"}), "\n")+"\n"), 0o600))
		program, args := w.network.Command(i, binary, []string{file})
		cmd := exec.Command(program, args...)
		w.must(cmd.Start())
		ended := make(chan struct{})
		go func() { // ends with the server
			defer close(ended)
			_ = cmd.Wait() // its status says that it was removed
		}()
		h.nodes, h.pids = append(h.nodes, ended), append(h.pids, cmd.Process.Pid)
		w.t.Cleanup(func() {
			_ = cmd.Process.Signal(syscall.SIGKILL) // it should have ended
			<-ended
		})
	}
}
