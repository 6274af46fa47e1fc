package databases

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// hook is a webhook that remembers what it gets.
type hook struct {
	mu  sync.Mutex
	got []string // sentences
}

// ServeHTTP takes a message.
func (h *hook) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var in struct {
		Text   string `json:"text"`
		Alerts []struct {
			Text string `json:"text"`
			On   bool   `json:"state"`
		} `json:"alerts"`
	}
	if json.NewDecoder(r.Body).Decode(&in) != nil || !strings.HasPrefix(in.Text, "[cluster.local] ") {
		return // the test misses it
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range in.Alerts {
		h.got = append(h.got, fmt.Sprint(a.Text, " ", a.On))
	}
}

func (h *hook) count(part string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, text := range h.got {
		if strings.Contains(text, part) {
			n++
		}
	}
	return n
}

// TestAlerts: who looks after a cluster is told by a webhook that a database is full and that a machine has come, once each though the leading manager dies,
// and finds the same in the API. Slow commands are there whichever machine they were sent to, and so is what servers have written.
func TestAlerts(t *testing.T) {
	w, h := begin(t, 3), &hook{}
	address := w.machines[0].address
	l, err := net.Listen("tcp", address[:strings.LastIndexByte(address, '.')]+".1:0") // where the test is
	w.must(err)
	server := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	defer server.Close()
	go func() { _ = server.Serve(l) }() // ends with the server
	ask := func(method, path string, in, out any) {
		t.Helper()
		w.must(w.api.ask(w.ctx, address, method, path, in, out))
	}
	ask(http.MethodPut, "/v1/cluster", map[string]any{"alert_webhook_url": "http://" + l.Addr().String(), "alert_settings": map[string]any{"node_persistent_storage": false}}, nil)
	var d struct {
		ID int `json:"uid"`
	}
	ask(http.MethodPost, "/v1/bdbs", map[string]any{"name": "orders", "memory_size": 20 << 20, "replication": true, "port": 12000}, &d)
	for i, m := range w.machines {
		c := redis.NewClient(&redis.Options{Addr: m.address + ":12000"})
		defer c.Close()
		w.until("machine "+fmt.Sprint(i+1)+" serves", func() error { return c.Ping(w.ctx).Err() })
		w.must(c.Eval(w.ctx, "local x = 0; for i = 1, 3000000 do x = x + i end; return x", []string{fmt.Sprint("slow", i+1)}).Err())
		if i == 0 {
			for n := range 100 {
				if err := c.Set(w.ctx, fmt.Sprint(n), strings.Repeat("x", 100_000), 0).Err(); err != nil && !strings.HasPrefix(err.Error(), "OOM") {
					t.Fatal(err)
				}
			}
		}
	}
	var slow struct {
		Commands []struct{ Command []string }
	}
	ask(http.MethodGet, fmt.Sprintf("/v1/bdbs/%d/slowlog?search=eval", d.ID), nil, &slow)
	for i := range w.machines {
		if !slices.ContainsFunc(slow.Commands, func(c struct{ Command []string }) bool { return slices.Contains(c.Command, fmt.Sprint("slow", i+1)) }) {
			t.Errorf("what was sent to machine %d isn't among the slow commands: %v", i+1, slow)
		}
	}
	ask(http.MethodDelete, fmt.Sprintf("/v1/bdbs/%d/slowlog", d.ID), nil, nil)
	slow.Commands = nil
	if ask(http.MethodGet, fmt.Sprintf("/v1/bdbs/%d/slowlog?search=eval", d.ID), nil, &slow); len(slow.Commands) > 0 {
		t.Errorf("slow commands that were to be forgotten: %v", slow)
	}
	var logs []struct{ Lines []string }
	ask(http.MethodGet, fmt.Sprintf("/v1/bdbs/%d/logs", d.ID), nil, &logs)
	if len(logs) != 3 || len(logs[0].Lines) == 0 || len(logs[2].Lines) == 0 {
		t.Errorf("the servers have written %v", logs)
	}

	w.until("the alert", func() error {
		var all map[string]struct{ State bool }
		if err := w.api.ask(w.ctx, address, http.MethodGet, fmt.Sprintf("/v1/bdbs/alerts/%d", d.ID), nil, &all); err != nil || !all["bdb_full"].State || !all["bdb_size"].State {
			return fmt.Errorf("%v %v", err, all)
		}
		return nil
	})
	w.must(w.machines[0].killManager()) // which leads
	address = w.machines[1].address
	w.until("somebody is told", func() error {
		if full, joined := h.count("is rejecting writes: its memory limit is 10MB. true"), h.count("Machine 3 joined the cluster. true"); full < 1 || joined != 1 {
			return fmt.Errorf("%d %d: %q", full, joined, h.got)
		}
		return nil
	})
	if n := h.count("is rejecting writes: its memory limit is 10MB. true"); n > 2 { // bdb_full, and bdb_size if that had no time to begin before
		t.Errorf("it was told %d times: %q", n, h.got)
	}
	w.must(w.machines[0].start())
	var events []struct{ Type, Severity string }
	ask(http.MethodGet, "/v1/logs?order=desc&limit=100", nil, &events)
	count := 0
	for _, e := range events {
		if e.Type == "bdb_full" && e.Severity == "ERROR" {
			count++
		}
	}
	if count != 1 {
		t.Errorf("the log has it %d times: %v", count, events)
	}
}
