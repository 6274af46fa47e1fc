package databases

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// job is what the tests read of an action.
type job struct {
	ID      string `json:"action_uid"`
	Status  string `json:"status"`
	Machine string `json:"node_uid"`
	About   struct {
		Text string `json:"description"`
	} `json:"additional_info"`
}

// TestBackup saves a database on a machine whose manager is killed meanwhile. Any machine knows what has come of it, and what its process said.
func TestBackup(t *testing.T) {
	w := begin(t, 2)
	var d database
	w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodPost, "/v1/bdbs", map[string]any{"name": "saved", "memory_size": 60 << 20, "replication": true, "port": 12001}, &d))
	w.until("it has two copies", func() error {
		err := w.api.ask(w.ctx, w.machines[1].address, http.MethodGet, "/v1/bdbs/1", nil, &d)
		if err == nil && (d.Status != "active" || len(d.Endpoints[0].Addresses) != 2) {
			err = fmt.Errorf("%+v", d)
		}
		return err
	})
	c := redis.NewClient(&redis.Options{Addr: w.machines[0].address + ":12001", Protocol: 2, MaxRetries: -1})
	defer c.Close()
	for i := range 1000 {
		w.must(c.Set(w.ctx, fmt.Sprint("key-", i), strings.Repeat("v", 1000), 0).Err())
	}
	request := map[string]any{"name": "backup", "bdb_uid": 1, "node_uid": 2, "settings": map[string]string{"to": "monday.rdb"}}
	var now job
	w.until("a backup begins", func() error { // machine 2 may not have been told that it has all data
		err := w.api.ask(w.ctx, w.machines[0].address, http.MethodPost, "/v2/actions", request, &now)
		if r := new(refusal); errors.As(err, &r) && r.Code != "node_away" {
			t.Fatal(err)
		}
		return err
	})
	w.must(w.machines[1].killManager())
	w.must(w.machines[1].start())
	w.until("it is done", func() error {
		err := w.api.ask(w.ctx, w.machines[0].address, http.MethodGet, "/v2/actions/"+now.ID, nil, &now)
		if now.Status == "failed" {
			t.Fatalf("%+v", now)
		}
		if err == nil && now.Status != "completed" {
			err = fmt.Errorf("%+v", now)
		}
		return err
	})
	if !strings.Contains(now.About.Text, "keys: 1000,") || now.Machine != "2" {
		t.Errorf("%+v", now)
	}
	if _, err := os.Stat(filepath.Join(w.machines[1].dir, "backups", "monday.rdb")); err != nil {
		t.Error(err)
	}
	var all []job
	w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodGet, "/v2/actions", nil, &all))
	if len(all) < 2 || all[len(all)-1].ID != now.ID {
		t.Errorf("the list is %+v", all)
	}
	// The same place again: it is refused by the command, whose log says it.
	w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodPost, "/v2/actions", request, &now))
	w.until("it fails", func() error {
		err := w.api.ask(w.ctx, w.machines[0].address, http.MethodGet, "/v2/actions/"+now.ID, nil, &now)
		if err == nil && now.Status != "failed" {
			err = fmt.Errorf("%+v", now)
		}
		return err
	})
	var said struct {
		Log string `json:"log"`
	}
	w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodGet, "/v2/actions/"+now.ID+"/log", nil, &said))
	if !strings.Contains(said.Log, "already exists") {
		t.Errorf("its log is %q", said.Log)
	}
}
