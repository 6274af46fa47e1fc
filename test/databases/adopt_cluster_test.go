package databases

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
)

// TestAdoptCluster has databases take the place of clusters that were started by hand on the only machines there are, one of them with a single
// node. Programs write with an ordinary library for clusters, which sees no error if it is patient: while members take over the port it still knows
// them at another one. A third cluster is given back.
func TestAdoptCluster(t *testing.T) {
	w := begin(t, 3)
	const secret = "a password of clients"
	all := []*hand{{port: 7000, on: []int{0, 1, 2}, lines: []string{"cluster-enabled yes"}},
		{port: 8000, on: []int{1}, lines: []string{"cluster-enabled yes", "cluster-announce-ip " + w.machines[1].address}}} // alone it doesn't know its address
	back := &hand{port: 9000, on: []int{1}, lines: all[1].lines, off: true}
	var programs []*clusterWriters
	for i, h := range append(all[:2:2], back) {
		w.byHand(h, secret)
		request := map[string]any{"name": fmt.Sprint("cluster-", i), "address": fmt.Sprintf("%s:%d", w.machines[h.on[0]].address, h.port), "password": secret}
		adopt := func(path string) error {
			return w.api.ask(w.ctx, w.machines[2].address, http.MethodPost, "/v1/bdbs/adopt"+path, request, nil)
		}
		w.until("the cluster is whole", func() error { return adopt("?dry_run=true") })
		var addresses []string
		for _, i := range h.on {
			addresses = append(addresses, w.machines[i].address)
		}
		programs = append(programs, countIn(w.ctx, addresses, h.port, 2, secret, 20))
		w.until("it is adopted", func() error {
			err := adopt("")
			if err != nil && !strings.Contains(err.Error(), "db_busy") {
				t.Fatal(err)
			}
			return err
		})
	}
	err := w.api.ask(w.ctx, w.machines[2].address, http.MethodDelete, "/v1/bdbs/3", nil, nil)
	if err != nil && strings.Contains(err.Error(), "already being removed") {
		flaky.Fatalf(t, "the test was too slow to cancel the adoption: %v", err)
	}
	w.must(err)
	w.until("it is given back", func() error {
		if err := w.api.ask(w.ctx, w.machines[2].address, http.MethodGet, "/v1/bdbs/3", nil, nil); err == nil || !strings.Contains(err.Error(), "404") {
			return fmt.Errorf("it is still a database: %v", err)
		}
		return nil
	})
	w.isAlone(back, secret)
	programs[2].end(t)
	programs[2].client.Close()
	began := time.Now()
	var found []database
	w.until("the databases are as they are wanted", func() error {
		if err := w.api.ask(w.ctx, w.machines[2].address, http.MethodGet, "/v1/bdbs", nil, &found); err != nil {
			return err
		}
		if i := slices.IndexFunc(found, func(d database) bool { return d.Status != "active" || d.Reason != "" }); i >= 0 {
			return fmt.Errorf("%s is %s: %s", found[i].Name, found[i].Status, found[i].Reason)
		}
		return nil
	})
	t.Logf("it took %s", time.Since(began).Round(time.Millisecond))
	for i, h := range all {
		for _, ended := range h.nodes {
			select {
			case <-ended:
			case <-time.After(patience):
				t.Fatalf("a node at port %d still runs", h.port)
			}
		}
		programs[i].end(t)
		defer programs[i].client.Close()
		total := int64(0)
		w.until("everything is there", func() (err error) { total, err = programs[i].check(w.ctx); return err })
		if t.Logf("port %d: %d writes", h.port, total); total < 100 {
			t.Errorf("port %d: %d writes", h.port, total)
		}
		if n := len(found[i].Endpoints[0].Addresses); n != len(h.on) {
			t.Errorf("port %d: there are %d members", h.port, n)
		}
	}
	w.until("machines have what they need", func() error { return w.tidy(found) })
}
