package databases

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

const recoverPath = "/v1/bootstrap/recover_cluster"

// fates is what a recovery says that it does.
type fates struct {
	Needed    bool  `json:"needed"`
	Renews    bool  `json:"renews_cluster"`
	Away      []int `json:"nodes_away"`
	Databases []struct {
		UID     int    `json:"uid"`
		Outcome string `json:"outcome"`
	} `json:"databases"`
}

// fill makes databases of all kinds, with programs that write, and returns them when they are at rest, with all copies complete.
func (w *world) fill() []database {
	w.t.Helper()
	var addresses []string
	for _, m := range w.machines {
		addresses = append(addresses, m.address)
	}
	for i, more := range []map[string]any{{"replication": true}, {"replication": true, "oss_cluster": true}, {"replication": true, "sharding": true, "shards_count": 3},
		{"replication": true}, {}, {}, {}, {}, {}} {
		more["name"], more["memory_size"], more["port"] = fmt.Sprintf("db-%d", i+1), 60<<20, 12001+i
		var d database
		w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodPost, "/v1/bdbs", more, &d))
		w.ports[d.UID] = 12001 + i
		w.made[d.UID] = write(w.ctx, addresses, w.ports[d.UID], 2)
	}
	for id, all := range w.made {
		w.until("programs write", func() error {
			if all.all[0].done.Load() < 10 || all.all[1].done.Load() < 10 {
				return fmt.Errorf("nothing is acknowledged in database %d", id)
			}
			return nil
		})
	}
	all := w.active(0)
	for _, d := range all {
		w.made[d.UID].stop()
		w.until("all copies are complete", func() error { return whole(w, d) })
	}
	return all
}

// whole returns an error while a member of a database lacks something.
func whole(w *world, d database) error {
	for _, a := range d.Endpoints[0].Addresses {
		c := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("%s:%d", a, d.Endpoints[0].Port), Protocol: 2})
		text, err := c.Info(w.ctx, "quorate").Result()
		c.Close()
		if err != nil || len(d.Endpoints[0].Addresses) > 1 && !strings.Contains(text, "cluster_complete:yes") {
			return fmt.Errorf("%s at %s: %v %.300s", d.Name, a, err, text)
		}
	}
	return nil
}

// active waits until a machine shows all databases as they are wanted, and returns them.
func (w *world) active(at int) (all []database) {
	w.t.Helper()
	w.until("every database is as it is wanted", func() error {
		all = nil
		if err := w.api.ask(w.ctx, w.machines[at].address, http.MethodGet, "/v1/bdbs", nil, &all); err != nil {
			return err
		}
		for _, d := range all {
			if copies := len(d.Endpoints[0].Addresses); d.Status != "active" || d.Reason != "" || copies != map[bool]int{false: 1, true: 3}[d.Copies] {
				return fmt.Errorf("%s is %s on %d machines: %s", d.Name, d.Status, copies, d.Reason)
			}
		}
		return nil
	})
	return all
}

// recovered waits until a machine says that the cluster goes on.
func (w *world) recovered(at int) {
	w.t.Helper()
	w.until("the cluster goes on", func() error {
		var now struct {
			Status struct {
				State string `json:"state"`
			} `json:"bootstrap_status"`
		}
		var cluster struct {
			Recovered string `json:"recovered_time"`
		}
		err := w.api.ask(w.ctx, w.machines[at].address, http.MethodGet, "/v1/bootstrap", nil, &now)
		if err == nil {
			err = w.api.ask(w.ctx, w.machines[at].address, http.MethodGet, "/v1/cluster", nil, &cluster)
		}
		if err == nil && (now.Status.State != "completed" || cluster.Recovered == "") {
			err = fmt.Errorf("%+v %+v", now, cluster)
		}
		return err
	})
}

// TestRecover loses three of five machines at once. The others go on as the cluster, with all that they have, while their managers are killed. When
// the lost ones come back with their old data, a majority of what was there, no client ever sees that.
func TestRecover(t *testing.T) {
	w := begin(t, 5)
	all := w.fill()
	if err := w.api.ask(w.ctx, w.machines[1].address, http.MethodPost, recoverPath, nil, nil); err == nil || !strings.Contains(err.Error(), "nothing_to_recover") {
		t.Fatalf("with all machines: %v", err)
	}
	order := w.rand.Perm(5)
	left, lost := order[:2], order[2:]
	for _, i := range lost {
		w.must(w.machines[i].off())
	}
	var plan fates
	w.must(w.api.ask(w.ctx, w.machines[left[0]].address, http.MethodPost, recoverPath+"?dry_run", nil, &plan))
	if !plan.Needed || !plan.Renews || len(plan.Away) != 3 || len(plan.Databases) != len(all) {
		t.Fatalf("it would do %+v", plan)
	}
	if err := w.api.ask(w.ctx, w.machines[left[0]].address, http.MethodDelete, "/v1/bdbs/1", nil, nil); err == nil {
		t.Fatal("something can be changed without a majority") // so the plan has changed nothing
	}
	w.must(w.api.ask(w.ctx, w.machines[left[0]].address, http.MethodPost, recoverPath, nil, nil))
	for range 4 {
		m := w.machines[left[w.rand.IntN(2)]]
		time.Sleep(time.Duration(w.rand.IntN(1000)) * time.Millisecond) // what happens, not what is waited for
		w.must(m.killManager())
		w.must(m.start())
	}
	w.recovered(left[0])
	w.recovered(left[1])
	kept := map[int]bool{}
	survivors := []string{w.machines[left[0]].address, w.machines[left[1]].address}
	for _, d := range all {
		if !slices.ContainsFunc(d.Endpoints[0].Addresses, func(a string) bool { return slices.Contains(survivors, a) }) {
			continue
		}
		kept[d.UID] = true
		w.until(d.Name+" has all that it had", func() error { _, err := w.made[d.UID].check(w.ctx, survivors[0], w.ports[d.UID]); return err })
		w.made[d.UID].goOn(w.ctx, survivors, w.ports[d.UID])
	}
	for _, f := range plan.Databases {
		if kept[f.UID] == (f.Outcome == "lost") {
			t.Errorf("database %d was said to be %s; its data was there: %t", f.UID, f.Outcome, kept[f.UID])
		}
	}
	t.Logf("%d of %d databases go on", len(kept), len(all))
	for _, d := range all { // programs know all machines from here on
		if kept[d.UID] {
			w.made[d.UID].stop()
			w.made[d.UID].goOn(w.ctx, []string{w.machines[0].address, w.machines[1].address, w.machines[2].address, w.machines[3].address, w.machines[4].address}, w.ports[d.UID])
		}
	}
	for _, i := range lost {
		w.must(w.machines[i].start())
	}
	w.recovered(lost[0]) // It starts with its old state if the others answer late.
	found := w.active(lost[0])
	if len(found) != len(all) {
		t.Errorf("there are %d databases, and %d were there", len(found), len(all))
	}
	for _, d := range found {
		w.made[d.UID].stop()
		w.until(d.Name+" has all that was acknowledged", func() error {
			_, err := w.made[d.UID].check(w.ctx, w.machines[lost[1]].address, w.ports[d.UID])
			return err
		})
	}
	w.until("machines have what they need", func() error { return w.tidy(found) })
}

// TestRecoverEmpty has a machine go on that has lost its member of the system database, too: the state is in its file.
func TestRecoverEmpty(t *testing.T) {
	w := begin(t, 2)
	var d database
	w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodPost, "/v1/bdbs", map[string]any{"name": "pair", "memory_size": 60 << 20, "replication": true, "port": 12001}, &d))
	w.until("it has two copies", func() error {
		err := w.api.ask(w.ctx, w.machines[1].address, http.MethodGet, "/v1/bdbs/1", nil, &d)
		if err == nil && (d.Status != "active" || len(d.Endpoints[0].Addresses) != 2) {
			err = fmt.Errorf("%+v", d)
		}
		return err
	})
	for _, m := range w.machines {
		w.must(m.off())
	}
	dirs, err := filepath.Glob(filepath.Join(w.machines[1].dir, "servers", "system-*"))
	if err != nil || len(dirs) != 1 {
		t.Fatal(dirs, err)
	}
	w.must(os.RemoveAll(dirs[0]))
	w.must(w.machines[1].start())
	w.api.Timeout = patience // it takes a while until nobody can come any more
	w.until("it is recovered", func() error {
		return w.api.ask(w.ctx, w.machines[1].address, http.MethodPost, recoverPath, nil, nil)
	})
	w.recovered(1)
	w.until("clients are served", func() error {
		c := redis.NewClient(&redis.Options{Addr: w.machines[1].address + ":12001", Protocol: 2, MaxRetries: -1})
		defer c.Close()
		return c.Set(w.ctx, "k", "v", 0).Err()
	})
	w.must(w.machines[0].start())
	w.recovered(0)
}

// TestRecoverCutOff has a machine go on alone that is only cut off. When the others are reached again they give in, though they are more and have
// been serving.
func TestRecoverCutOff(t *testing.T) {
	w := begin(t, 3)
	all := w.fill()
	alone := w.rand.IntN(3)
	w.must(w.network.Cut(func(a, b int) bool { return (a == alone) != (b == alone) }))
	w.must(w.api.ask(w.ctx, w.machines[alone].address, http.MethodPost, recoverPath, nil, nil))
	w.recovered(alone)
	for _, d := range all {
		if d.Copies || d.Endpoints[0].Addresses[0] == w.machines[alone].address {
			c := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("%s:%d", w.machines[alone].address, d.Endpoints[0].Port), Protocol: 2, MaxRetries: -1})
			w.until(d.Name+" takes writes", func() error { return c.Set(w.ctx, "new", 1, 0).Err() })
			c.Close()
		}
	}
	w.must(w.network.Heal())
	for i := range w.machines {
		w.recovered(i)
	}
	found := w.active((alone + 1) % 3)
	for _, d := range found {
		if !d.Copies {
			continue
		}
		for _, m := range w.machines {
			w.until("everybody has the new data of "+d.Name, func() error {
				at := fmt.Sprintf("%s:%d", m.address, d.Endpoints[0].Port)
				n, err := get(w.ctx, at, access{}, "new")
				if moved := movedTo(err); moved != "" {
					n, err = get(w.ctx, moved, access{}, "new")
				}
				if err != nil || n != 1 {
					return fmt.Errorf("%d, %v", n, err)
				}
				return nil
			})
		}
	}
	w.until("machines have what they need", func() error { return w.tidy(found) })
}
