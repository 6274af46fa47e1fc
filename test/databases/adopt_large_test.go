package databases

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

var large = flag.Int("databases.large", 0, "adopt a server with so many keys of 500 bytes")

// TestAdoptLarge measures how long it takes until a database has the place of a server with much data, while programs write. It needs a flag,
// as its result is figures; writes that get lost are faults.
func TestAdoptLarge(t *testing.T) {
	if *large == 0 {
		t.Skip("without -databases.large")
	}
	override(t, &patience, 10*time.Minute)
	override(t, &promised, "16gb")
	w := begin(t, 3)
	const secret = "a password of clients"
	h := &hand{port: 6379, on: []int{0}, lines: []string{"maxmemory 4gb"}}
	w.byHand(h, secret)
	at := fmt.Sprintf("%s:%d", w.machines[0].address, h.port)
	c := redis.NewClient(&redis.Options{Addr: at, Password: secret, Protocol: 2, ReadTimeout: time.Minute})
	defer c.Close()
	w.until("the server answers", func() error { return c.Ping(w.ctx).Err() })
	began := time.Now()
	w.load(c, *large)
	t.Logf("%d keys were written in %s", *large, time.Since(began).Round(time.Second))
	info, err := c.InfoMap(w.ctx, "memory").Result()
	w.must(err)
	t.Logf("used_memory is %s", info["Memory"]["used_memory_human"])
	programs := writeWith(w.ctx, []string{w.machines[0].address}, h.port, 4, access{password: secret})
	began = time.Now()
	w.must(w.api.ask(w.ctx, w.machines[1].address, http.MethodPost, "/v1/bdbs/adopt",
		map[string]any{"name": "large", "address": at, "password": secret, "replication": true}, nil))
	t.Logf("the request took %s", time.Since(began).Round(time.Millisecond))
	said, most := "", map[string]int64{}
	w.until("the database is active", func() error {
		w.noteMemory(h, most)
		var all struct {
			Machines []struct {
				Progress    string `json:"progress"`
				Description string `json:"description"`
			} `json:"state-machines"`
		}
		var d database
		if err := w.api.ask(w.ctx, w.machines[1].address, http.MethodGet, "/v1/bdbs/1", nil, &d); err != nil {
			return err
		}
		if err := w.api.ask(w.ctx, w.machines[1].address, http.MethodGet, "/v1/actions", nil, &all); err != nil {
			return err
		}
		if now := fmt.Sprint(d.Status, all.Machines); now != said {
			said = now
			t.Logf("%6.1f s: %s", time.Since(began).Seconds(), said)
		}
		if d.Status != "active" || d.Reason != "" {
			return fmt.Errorf("it is %s: %s", d.Status, d.Reason)
		}
		return nil
	})
	programs.stop()
	acked, err := programs.check(w.ctx, w.machines[0].address, h.port)
	if err != nil {
		t.Error(err)
	}
	pause := time.Duration(0)
	for _, one := range programs.all {
		pause = max(pause, one.pause)
	}
	t.Logf("%d writes were acknowledged meanwhile, and the longest pause was %s", acked, pause.Round(time.Millisecond))
	for name, bytes := range most {
		t.Logf("the most memory of %s: %d MB", name, bytes>>20)
	}
	for _, m := range w.machines {
		c := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("%s:%d", m.address, h.port), Password: secret, Protocol: 2, ReadTimeout: time.Minute})
		n, err := c.DBSize(w.ctx).Result()
		if err != nil || n != int64(*large+len(programs.all)) {
			t.Errorf("at %s there are %d keys, %v", m.address, n, err)
		}
		c.Close()
	}
}

// load writes so many keys.
func (w *world) load(c *redis.Client, keys int) {
	w.t.Helper()
	value := strings.Repeat("v", 500)
	for i := 0; i < keys; {
		p := c.Pipeline()
		for range min(2000, keys-i) {
			p.Set(w.ctx, fmt.Sprint("key:", i), value, 0)
			i++
		}
		_, err := p.Exec(w.ctx)
		w.must(err)
	}
}

// noteMemory keeps the most that each server has had.
func (w *world) noteMemory(h *hand, most map[string]int64) {
	for i, m := range w.machines {
		for _, pid := range m.servers() {
			line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
			if err != nil || !strings.Contains(string(line), "database-") {
				continue
			}
			name := fmt.Sprint("the member on machine ", i+1)
			most[name] = max(most[name], resident(pid))
		}
	}
	for i, pid := range h.pids {
		name := fmt.Sprint("node ", i+1, " of the server")
		most[name] = max(most[name], resident(pid))
	}
}

// resident returns how much memory a process has, 0 if it has ended.
func resident(pid int) (bytes int64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			if _, err := fmt.Sscan(rest, &bytes); err != nil {
				return 0
			}
		}
	}
	return bytes << 10
}
