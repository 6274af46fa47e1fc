package databases

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
)

var (
	length = flag.Duration("databases.time", 25*time.Second, "how long things happen")
	seed   = flag.Uint64("databases.seed", 0, "seed of what happens; 0 takes the one that test/seeds gives")
)

func TestMain(m *testing.M) {
	if flag.Parse(); !*fromRelease { // A release derives its keys in the ordinary way.
		if err := harness.CheapKeys(); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
	}
	if err := machines.Private(prepare); err != nil && !errors.Is(err, harness.ErrNoBinary) {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// prepare builds the programs before the test loses its access to the network, which a release needs
// for its modules.
func prepare() (env []string, err error) {
	if *fromRelease {
		if _, err := harness.ReleasedAt(harness.ThirdRelease); err != nil && !errors.Is(err, harness.ErrNoHistory) {
			return nil, err
		}
	}
	return harness.Prepare()
}

// patience is how long something may take that has to happen, also on a busy machine.
var patience = 2 * time.Minute

// world is a cluster of machines with its databases, and what happens to them.
type world struct {
	t        *testing.T
	ctx      context.Context
	rand     *rand.Rand
	api      *api
	machines []*machine
	network  *machines.Network
	alone    int              // machine that nobody reaches; -1: none
	made     map[int]*writers // of databases that weren't deleted
	ports    map[int]int
	names    int
	catchUps int
	happened map[string]int
}

// begin makes a cluster of so many machines.
func begin(t *testing.T, count int) *world {
	t.Helper()
	binary, err := harness.Binary()
	if err != nil {
		t.Fatal(err)
	}
	return beginWith(t, count, binary)
}

// beginWith is begin with another program.
func beginWith(t *testing.T, count int, program string) *world {
	t.Helper()
	w := switchOn(t, count, program)
	for i := range count {
		w.enter(i)
	}
	return w
}

// switchOn starts the managers of machines that are in no cluster.
func switchOn(t *testing.T, count int, program string) *world {
	t.Helper()
	if err := machines.Possible(); err != nil {
		t.Skip(err)
	}
	if *seed == 0 {
		*seed = seeds.New(t)
	}
	dir, err := os.MkdirTemp("", "qd") // t.TempDir has long names, and sockets can't
	if err != nil {
		t.Fatal(err)
	}
	network, err := machines.New(count)
	flaky.Must(t, err)
	t.Cleanup(func() {
		if err := network.Close(); err != nil {
			t.Error(err)
		}
	})
	w := &world{t: t, network: network, alone: -1, ctx: t.Context(), rand: rand.New(rand.NewPCG(*seed, 0)), api: newAPI(), made: map[int]*writers{}, ports: map[int]int{}, happened: map[string]int{}}
	t.Cleanup(func() {
		for _, m := range w.machines {
			_ = m.off() // whatever has happened
		}
		if t.Failed() {
			t.Logf("logs are in %s", dir)
			return
		}
		os.RemoveAll(dir)
	})
	for i := range network.Len() {
		m := &machine{program: program, dir: filepath.Join(dir, fmt.Sprint(i+1)), address: network.Host(i)}
		m.command = func(args ...string) (string, []string) { return network.Command(i, m.program, args) }
		w.machines = append(w.machines, m)
		w.must(m.start())
	}
	return w
}

// TestDatabases makes, changes, moves and deletes databases at random while machines die and programs write.
func TestDatabases(t *testing.T) {
	w := begin(t, 4)
	// In every second run the members of a machine that is away for some seconds go to others.
	after := []int{300, 4}[w.rand.IntN(2)]
	w.must(w.api.ask(w.ctx, w.machines[0].address, http.MethodPut, "/v1/cluster", map[string]int{"replace_after": after}, nil))
	t.Logf("machines are replaced after %d seconds", after)
	for began := time.Now(); time.Since(began) < *length && !t.Failed(); {
		w.happen()
		time.Sleep(time.Duration(w.rand.IntN(1500)) * time.Millisecond) // what happens, not what is waited for
	}
	w.end()
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// until waits for something.
func (w *world) until(what string, check func() error) {
	w.t.Helper()
	// Most checks call the REST API or start a program, which is too costly to do more often.
	if err := poll.Every(context.Background(), 100*time.Millisecond, patience, check); err != nil {
		w.t.Fatalf("waiting until %s: %v", what, err)
	}
}

// catchUp returns when a machine has all changes that were made through the others. It changes an
// unrelated setting there, which succeeds only on top of the newest state.
func (w *world) catchUp(at int) {
	w.t.Helper()
	w.until("the machine has the newest state", func() error {
		w.catchUps++
		change := map[string]int{"login_lockout_duration": 100 + w.catchUps}
		return w.api.ask(w.ctx, w.machines[at].address, http.MethodPut, "/v1/cluster", change, nil)
	})
}

// enter has a machine make the cluster, or join it.
func (w *world) enter(i int) {
	w.t.Helper()
	w.enterOf(i, 0)
}

// enterOf is enter for the cluster that another machine makes.
func (w *world) enterOf(i, first int) {
	w.t.Helper()
	action, cluster := "create_cluster", map[string]any{"name": "cluster.local"}
	if i != first {
		action, cluster = "join_cluster", map[string]any{"nodes": []string{w.machines[first].address}}
	}
	at := w.machines[i].address
	w.until(action+" begins", func() error {
		return w.api.ask(w.ctx, at, http.MethodPost, "/v1/bootstrap/"+action, map[string]any{"cluster": cluster, "credentials": map[string]string{"username": user, "password": password}}, nil)
	})
	w.until(action, func() error {
		var now struct {
			Status struct {
				State string `json:"state"`
			} `json:"bootstrap_status"`
		}
		if err := w.api.ask(w.ctx, at, http.MethodGet, "/v1/bootstrap", nil, &now); err != nil || now.Status.State != "completed" {
			return fmt.Errorf("%s %v", now.Status.State, err)
		}
		return nil
	})
}

// up returns a machine whose manager runs.
func (w *world) up() *machine {
	for {
		if m := w.machines[w.rand.IntN(len(w.machines))]; m.cmd != nil {
			return m
		}
	}
}

// say sends a request that may be refused, but not in a way that is a fault of the manager.
func (w *world) say(what, method, path string, in, out any) bool {
	at := w.up()
	err := w.api.ask(w.ctx, at.address, method, path, in, out)
	var r *refusal
	switch {
	case err == nil:
		w.happened[what]++
		return true
	case errors.As(err, &r) && r.status != http.StatusInternalServerError && (r.status != http.StatusBadRequest || r.Code == "shard_is_slave"): // it led a moment ago
		w.happened[what+" refused"]++
	case errors.As(err, &r):
		w.t.Errorf("%s: %v", what, err)
	default:
		w.happened[what+" unanswered"]++ // it had just begun, or is busy
	}
	return false
}

// some returns a database, 0 if there is none.
func (w *world) some() int {
	n := w.rand.IntN(max(1, len(w.made)))
	for id := range w.names + 1 { // in an order that the seed decides
		if w.made[id] == nil {
			continue
		}
		if n == 0 {
			return id
		}
		n--
	}
	return 0
}

// happen has one thing happen.
func (w *world) happen() {
	down := 0 // or cut off: a second one would be the end of the majority
	if w.alone >= 0 {
		down++
	}
	for _, m := range w.machines {
		if m.cmd == nil {
			down++
		}
	}
	id := w.some()
	switch n := w.rand.IntN(14); {
	case n < 3 || id == 0:
		if len(w.made) < 5 {
			w.create()
		}
	case n < 6:
		change := []map[string]any{{"memory_size": int64(w.rand.IntN(100)+20) << 20}, {"replication": w.rand.IntN(2) == 0}, {"sharding": true, "shards_count": w.rand.IntN(3) + 1}}[w.rand.IntN(3)]
		w.say("change", http.MethodPut, fmt.Sprintf("/v1/bdbs/%d", id), change, nil)
	case n < 7:
		if w.say("delete", http.MethodDelete, fmt.Sprintf("/v1/bdbs/%d", id), nil, nil) {
			w.made[id].stop()
			delete(w.made, id)
		}
	case n < 8:
		on := []string{"maintenance_on", "maintenance_off"}[w.rand.IntN(2)]
		w.say(on, http.MethodPost, fmt.Sprintf("/v1/nodes/%d/actions/%s", w.rand.IntN(len(w.machines))+1, on), nil, nil)
	case n < 9 && w.rand.IntN(2) == 0:
		if pids := w.up().servers(); len(pids) > 0 {
			w.happened["server killed"]++
			_ = syscall.Kill(pids[w.rand.IntN(len(pids))], syscall.SIGKILL) // it may have ended
		}
	case n < 9 && down == 0 && w.rand.IntN(2) == 0:
		w.happened["manager suspended"]++
		w.must(w.up().sleep(time.Duration(w.rand.IntN(6000)) * time.Millisecond))
	case n < 10 && down == 0 && w.rand.IntN(2) == 0:
		w.happened["machine cut off"]++
		w.alone = w.rand.IntN(len(w.machines))
		w.must(w.network.Cut(func(a, b int) bool { return (a == w.alone) != (b == w.alone) }))
	case n < 9 && down == 0:
		w.happened["manager killed"]++
		m := w.up()
		w.must(m.killManager())
		w.must(m.start())
	case n > 11:
		w.move()
	case n < 11 && down == 0:
		w.happened["machine off"]++
		w.must(w.up().off())
	default:
		w.heal()
	}
}

// heal has all machines run and reach each other again.
func (w *world) heal() {
	if w.alone >= 0 {
		w.happened["machine reached again"]++
		w.must(w.network.Heal())
		w.alone = -1
	}
	for _, m := range w.machines {
		if m.cmd == nil {
			w.happened["machine on"]++
			w.must(m.start())
		}
	}
}

func (w *world) create() {
	w.names++
	var d database
	in := map[string]any{"name": fmt.Sprintf("db-%d", w.names), "memory_size": 60 << 20, "replication": w.rand.IntN(3) > 0, "oss_cluster": w.rand.IntN(5) == 0}
	if !w.say("create", http.MethodPost, "/v1/bdbs", in, &d) {
		return
	}
	var addresses []string
	for _, m := range w.machines {
		addresses = append(addresses, m.address)
	}
	w.ports[d.UID] = d.Endpoints[0].Port
	w.made[d.UID] = write(w.ctx, addresses, w.ports[d.UID], 2)
}

// end has all machines run again, and compares what is with what is wanted.
func (w *world) end() {
	w.heal()
	for i, m := range w.machines {
		w.until("maintenance ends", func() error {
			return w.api.ask(w.ctx, m.address, http.MethodPost, fmt.Sprintf("/v1/nodes/%d/actions/maintenance_off", i+1), nil, nil)
		})
	}
	w.catchUp(0)
	var all []database
	w.until("every database is as it is wanted", func() error {
		all = nil
		if err := w.api.ask(w.ctx, w.machines[0].address, http.MethodGet, "/v1/bdbs", nil, &all); err != nil {
			return err
		}
		for _, d := range all {
			switch copies := len(d.Endpoints[0].Addresses); {
			case d.Status != "active" || d.Reason != "":
				return fmt.Errorf("%s is %s: %s", d.Name, d.Status, d.Reason)
			case copies != map[bool]int{false: 1, true: 3}[d.Copies]:
				return fmt.Errorf("%s has %d members, with replication %t", d.Name, copies, d.Copies)
			}
		}
		return nil
	})
	acked, known := int64(0), map[int]bool{}
	for _, d := range all {
		known[d.UID] = true
		if w.made[d.UID] == nil { // its answer was lost
			continue
		}
		w.made[d.UID].stop()
		n := int64(0)
		w.until(d.Name+" has all that was acknowledged", func() (err error) {
			n, err = w.made[d.UID].check(w.ctx, w.machines[w.rand.IntN(len(w.machines))].address, w.ports[d.UID])
			if err != nil && !strings.Contains(err.Error(), "acknowledged") {
				return err
			}
			w.must(err)
			return nil
		})
		acked += n
	}
	for id := range w.made {
		if !known[id] {
			w.t.Errorf("database %d is gone, and nobody has deleted it", id)
		}
	}
	w.until("nothing is left of what was deleted", func() error { return w.tidy(all) })
	w.t.Logf("%d databases at the end, %d acknowledged writes in them; %v", len(all), acked, w.happened)
}

// tidy returns an error if machines have servers that no database needs, or lack some.
func (w *world) tidy(all []database) error {
	wanted := map[string]int{}
	for _, d := range all {
		for _, a := range d.Endpoints[0].Addresses {
			wanted[a]++
		}
	}
	for _, m := range w.machines {
		dirs, err := filepath.Glob(filepath.Join(m.dir, "servers", "database-*"))
		if err != nil || len(dirs) != wanted[m.address] {
			return fmt.Errorf("%s has %v, want %d", m.address, dirs, wanted[m.address])
		}
	}
	return nil
}
