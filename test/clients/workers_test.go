package clients

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

var workerShards = flag.Int("workers.shards", 1, "the number of Quorate's shards in TestWorkers")

// deployment is three servers, and the way in which programs reach them.
type deployment struct {
	servers   []*harness.Process
	addrs     []string
	address   string   // Where programs connect, unless there are Sentinels.
	sentinels []string // May be nil.

	leading func(addr string) bool // Reports whether a server is the primary, of the first shard.
	settle  func()                 // Waits until the deployment can bear the next fault.
	demote  func(addr string)      // Prepares the planned stop of a server. It may be nil.
}

// answers reports whether a server's reply to a command contains a text.
func answers(t *testing.T, addr, text string, command ...string) bool {
	r, err := wire.Once(t.Context(), addr, replyLimit, command...)
	return err == nil && strings.Contains(string(r.Raw), text)
}

// primary waits until a server other than the one with the index except is the primary, and returns its index.
func (d *deployment) primary(t *testing.T, except int) (i int) {
	t.Helper()
	poll.True(t, settleLimit, "there is a primary", func() bool {
		for i = range d.addrs {
			if i != except && d.leading(d.addrs[i]) {
				return true
			}
		}
		return false
	})
	return i
}

// quorateNodes starts three nodes with default settings, each on a machine of its own.
func quorateNodes(t *testing.T) *deployment {
	binary, err := harness.Binary() // Naming the binary keeps the harness from shortening timeouts.
	flaky.Must(t, err)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Binary: binary})
	if harness.Host(c.Addr(0)) == "127.0.0.1" {
		t.Skip("cannot create network namespaces")
	}
	if *workerShards > 1 {
		flaky.Must(t, c.Divide(t.Context(), *workerShards))
	}
	return &deployment{servers: []*harness.Process{c.Node(0), c.Node(1), c.Node(2)}, addrs: c.Addrs(),
		leading: func(addr string) bool { return answers(t, addr, "group1:state=leader,serving=true", "INFO", "quorate") },
		settle: func() {
			for _, addr := range c.Addrs() {
				poll.True(t, settleLimit, "the cluster is complete", func() bool { return answers(t, addr, "cluster_complete:yes", "INFO", "quorate") })
			}
		}}
}

// quorateDirect connects all programs to the first node, which is never the primary when a fault begins.
func quorateDirect(t *testing.T) *deployment {
	d := quorateNodes(t)
	complete := d.settle
	d.address, d.settle = d.addrs[0], func() {
		complete()
		poll.True(t, settleLimit, "another node is the primary", func() bool {
			if d.primary(t, -1) != 0 {
				return true
			}
			answers(t, d.address, "OK", "FAILOVER") // It is refused while the last one runs.
			return false
		})
	}
	return d
}

func quorateSentinel(t *testing.T) *deployment {
	d := quorateNodes(t)
	for _, addr := range d.addrs {
		d.sentinels = append(d.sentinels, harness.Host(addr)+":26379")
	}
	return d
}

// quorateHAProxy runs the manual's configuration, with other addresses.
func quorateHAProxy(t *testing.T) *deployment {
	haproxy, err := exec.LookPath("haproxy")
	if err != nil {
		t.Skip(err)
	}
	d, dir := quorateNodes(t), t.TempDir()
	ports, err := harness.FreePorts(1, 0)
	flaky.Must(t, err)
	d.address = harness.Addr(ports[0])
	manual, err := os.ReadFile("../../docs/clients.md")
	flaky.Must(t, err)
	_, config, _ := strings.Cut(string(manual), "```haproxy\n")
	config, _, _ = strings.Cut(config, "```")
	config = strings.NewReplacer("bind :6379", "bind "+d.address,
		"10.77.0.1:6379", d.addrs[0], "10.77.0.2:6379", d.addrs[1], "10.77.0.3:6379", d.addrs[2]).Replace(config)
	file := filepath.Join(dir, "haproxy.cfg")
	p := harness.NewProcess("haproxy", filepath.Join(dir, "work"), haproxy, "-db", "-f", file)
	flaky.Must(t, errors.Join(os.WriteFile(file, []byte(config), 0o644), p.Start()))
	t.Cleanup(func() { flaky.Must(t, p.Kill()) })
	complete := d.settle
	d.settle = func() {
		complete()
		poll.True(t, settleLimit, "HAProxy uses all nodes", func() bool {
			return strings.Count(p.LogTail(1000), " is DOWN") == strings.Count(p.LogTail(1000), " is UP") && answers(t, d.address, "PONG", "PING")
		})
	}
	return d
}

func valkeySentinel(t *testing.T) *deployment {
	binary, err := exec.LookPath("valkey-server")
	if err != nil {
		t.Skip(err)
	}
	w := startWatched(t, binary, "--repl-diskless-sync-delay", "0")
	d := &deployment{servers: w.servers, addrs: w.addrs, sentinels: w.sentinels}
	d.leading = func(addr string) bool {
		port := "\r\n" + strconv.Itoa(harness.Port(addr)) + "\r\n"
		return !slices.ContainsFunc(w.sentinels, func(s string) bool { return !answers(t, s, port, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", watchedName) })
	}
	d.settle = func() {
		for _, s := range w.sentinels {
			w.await(t, "the Sentinel sees two replicas follow", func() error {
				var r wire.Reply
				err := w.ask(&r, s, "SENTINEL", "REPLICAS", watchedName)
				if text := string(r.Raw); strings.Count(text, "master-link-status\r\n$2\r\nok\r\n") != 2 || strings.Count(text, "flags\r\n$5\r\nslave\r\n") != 2 {
					err = errors.Join(err, errors.New(text))
				}
				return err
			})
		}
	}
	d.demote = func(addr string) {
		if d.leading(addr) {
			flaky.Must(t, w.ask(nil, w.sentinels[0], "SENTINEL", "FAILOVER", watchedName))
			poll.True(t, settleLimit, "the primary is a replica", func() bool { return answers(t, addr, "master_link_status:up", "INFO", "replication") })
			d.settle()
		}
	}
	return d
}

// workerFaults are applied in this order. resume waits until all programs have done a few more jobs.
var workerFaults = []struct {
	name    string
	planned bool
	apply   func(t *testing.T, d *deployment, resume func())
}{
	{"rolling restart", true, func(t *testing.T, d *deployment, resume func()) {
		for i, server := range d.servers {
			if d.demote != nil {
				d.demote(d.addrs[i])
			}
			if err := errors.Join(server.Stop(settleLimit), server.Start()); err != nil {
				t.Fatal(err)
			}
			d.settle()
			resume()
		}
	}},
	{"primary killed", false, func(t *testing.T, d *deployment, resume func()) {
		server := d.servers[d.primary(t, -1)]
		if err := server.Kill(); err != nil {
			t.Fatal(err)
		}
		resume()
		flaky.Must(t, server.Start())
	}},
	{"primary frozen", false, func(t *testing.T, d *deployment, _ func()) {
		i := d.primary(t, -1)
		flaky.Must(t, d.servers[i].Signal(syscall.SIGSTOP))
		d.primary(t, i) // Its own clients have no timeouts, so they wait until it thaws.
		flaky.Must(t, d.servers[i].Signal(syscall.SIGCONT))
	}},
}

// harm is what one fault has done to one program.
type harm struct{ errors, exits, lost, doubled int }

// harmBetween compares the histories from before and after a fault. final has all jobs that will ever run.
func harmBetween(before, after, final jobHistory) harm {
	h := harm{errors: after.errors - before.errors, exits: after.exits - before.exits}
	for n := before.last() + 1; n <= after.last(); n++ {
		if final.done[n] > 1 {
			h.doubled++
		} else if final.done[n] == 0 && slices.Contains(final.put, n) {
			h.lost++
		}
	}
	return h
}

// TestWorkers runs job queues and idle clients with default settings through restarts and failovers. It
// prints the table of docs/failover.md.
//
//	go test ./test/clients -run TestWorkers -clients.long -v
func TestWorkers(t *testing.T) {
	long(t)
	programs := jobPrograms(t)
	table := "\n| Deployment | Event | Jobs | Errors | Exited workers | Lost jobs | Doubled jobs |\n|---|---|---|---|---|---|---|\n"
	for _, setup := range []struct {
		name  string
		start func(*testing.T) *deployment
	}{{"Quorate, directly", quorateDirect}, {"Quorate, Sentinel", quorateSentinel}, {"Quorate, HAProxy", quorateHAProxy}, {"Valkey, Sentinel", valkeySentinel}} {
		t.Run(setup.name, func(t *testing.T) {
			d := setup.start(t)
			marks, final := runFaults(t, d, programs)
			for i, fault := range workerFaults {
				var sum harm
				jobs, survives := 0, d.address == d.addrs[0] && !fault.planned
				for p, program := range programs {
					h := harmBetween(marks[i][p], marks[i+1][p], final[p])
					if d.demote == nil && (survives && h != harm{} || fault.planned && h.lost+h.doubled > 0) {
						t.Errorf("%s, %s: %+v; the errors of all faults are %q", fault.name, program.name, h, final[p].texts)
					} else if h != (harm{}) {
						t.Logf("%s, %s: %+v", fault.name, program.name, h)
					}
					jobs += marks[i+1][p].last() - marks[i][p].last()
					sum = harm{sum.errors + h.errors, sum.exits + h.exits, sum.lost + h.lost, sum.doubled + h.doubled}
				}
				table += fmt.Sprintf("| %s | %s | %d | %d | %d | %d | %d |\n", setup.name, fault.name, jobs, sum.errors, sum.exits, sum.lost, sum.doubled)
			}
		})
	}
	t.Log(table)
}

// redeliveryLimit is how long a job may take before it counts as lost. BullMQ repeats a stalled one
// within a minute.
const redeliveryLimit = 70 * time.Second

// recoveryLimit is how long a program may take to work again.
const recoveryLimit = 3 * time.Minute

// runFaults applies all faults. It returns the history of each program before each fault and after the
// last one, and its final history.
func runFaults(t *testing.T, d *deployment, programs []jobProgram) (marks [][]jobHistory, final []jobHistory) {
	d.settle()
	var runs []*jobRun
	for _, p := range programs {
		runs = append(runs, p.start(t, d.address, d.sentinels))
	}
	observe := func() (all []jobHistory) {
		primary := d.addrs[d.primary(t, -1)]
		for _, r := range runs {
			r.supervise(t)
			h := r.history(t)
			if r.worker == nil {
				list, _ := wire.Once(t.Context(), primary, replyLimit, "LRANGE", r.name, "0", "-1") // Callers poll.
				for _, element := range list.Strings() {
					n, _ := strconv.Atoi(element)
					h.done[n]++
				}
			}
			all = append(all, h)
		}
		return all
	}
	resume := func() {
		before, began, slowest := observe(), time.Now(), ""
		if err := poll.Every(t.Context(), 200*time.Millisecond, recoveryLimit, func() error {
			for p, h := range observe() {
				if !slices.ContainsFunc(h.put, func(n int) bool { return n > before[p].last()+1 && h.done[n] > 0 }) {
					slowest = runs[p].name
					return fmt.Errorf("%s does not resume; its errors are %q", slowest, h.texts)
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Logf("%s has resumed after %v", slowest, took.Round(time.Second))
		}
	}
	// After the timeout, the jobs that are missing count as lost.
	awaitJobs := func(from, to []jobHistory) {
		_ = poll.Every(t.Context(), 200*time.Millisecond, redeliveryLimit, func() error {
			final = observe()
			for p := range final {
				if harmBetween(from[p], to[p], final[p]).lost > 0 {
					return errors.New("jobs are missing")
				}
			}
			return nil
		})
	}
	resume()
	marks = append(marks, observe())
	for i, fault := range workerFaults {
		fault.apply(t, d, resume)
		d.settle()
		resume()
		if marks = append(marks, observe()); fault.planned {
			// If the next fault hit a job that is still queued, this one would be blamed.
			awaitJobs(marks[i], marks[i+1])
		}
	}
	awaitJobs(marks[0], marks[len(marks)-1])
	return marks, final
}
