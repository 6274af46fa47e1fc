package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
)

// This file runs the programs of TestWorkers. A program connects to the Sentinels in $SENTINELS, or to
// $ADDRESS if there are none. It appends a line to the file $EVENTS for each event:
//
//	put N         the server has acknowledged job number N
//	done N        a worker has run it
//	error TEXT    the library has passed an error to the application
//
// A program without a worker is a mostly idle client. Its jobs are the elements of a list with its name.

// pythonEnv holds the directory of the conda environment with Celery and RQ.
const pythonEnv = "QUORATE_TEST_PYTHON"

// condaInstall installs Celery and RQ unless prepare has done so, and returns their directory.
func condaInstall(ctx context.Context) (dir string, err error) {
	if dir = os.Getenv(pythonEnv); dir != "" {
		return dir, nil
	}
	if dir, err = os.UserCacheDir(); err != nil {
		return "", err
	}
	dir = filepath.Join(dir, "quorate-test", "conda-workers")
	install := exec.CommandContext(ctx, "micromamba", "create", "-qy", "-p", dir, "-c", "conda-forge", "celery=5", "rq=2", "redis-py")
	if out, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("micromamba: %w\n%s", err, out)
	}
	return dir, nil
}

// jobProgram is the producer and the worker of one library.
type jobProgram struct {
	name             string
	dir              string // The working directory, if it matters.
	producer, worker []string
	logged           string // Matches each error in the worker's log, if it does not report them as events.
}

// jobPrograms returns the programs. It skips the test if one cannot be installed.
func jobPrograms(t *testing.T) []jobProgram {
	t.Helper()
	must := func(path string, err error) string {
		if err != nil {
			t.Skip(err)
		}
		return path
	}
	bin, sidekiq := must(condaInstall(t.Context()))+"/bin/", must(exec.LookPath("sidekiq"))
	queues, clients := must(npmInstall(t.Context(), "queues")), must(nodeLibraries(t))
	node := func(program string) []string { return []string{"node", script(t, "workers.mjs"), program} }
	return []jobProgram{
		{"Celery", "", []string{bin + "python", "-m", "workers_celery"}, []string{bin + "celery", "-A", "workers_celery", "worker"},
			`(ERROR|CRITICAL)/.*|Connection to broker lost`},
		{"RQ", "", []string{bin + "python", "-m", "workers_rq"}, []string{bin + "rq", "worker", "-c", "workers_rq"},
			`Could not connect.*|.*quitting.*|.*exception raised.*|Moving job to FailedJobRegistry.*`},
		{"Sidekiq", "", []string{"ruby", script(t, "workers.rb")}, []string{sidekiq, "-r", script(t, "workers.rb")}, ` ERROR: .*`},
		{"BullMQ", queues, node("bullmq"), node("bullmq-worker"), ""},
		{"ioredis", clients, node("ioredis"), nil, ""},
		{"node-redis", clients, node("node-redis"), nil, ""},
	}
}

// jobRun is a running jobProgram.
type jobRun struct {
	jobProgram
	events    string
	processes []*harness.Process // The producer, and then the worker if there is one.
	exits     int
}

// start starts the program for one address, or for Sentinels.
func (p jobProgram) start(t *testing.T, address string, sentinels []string) *jobRun {
	t.Helper()
	dir := t.TempDir()
	r := &jobRun{jobProgram: p, events: filepath.Join(dir, "events")}
	flaky.Must(t, os.WriteFile(r.events, nil, 0o644))
	for i, line := range [][]string{p.producer, p.worker} {
		if line == nil {
			continue
		}
		if p.dir != "" {
			line = append([]string{"env", "-C", p.dir}, line...)
		}
		process := harness.NewProcess(fmt.Sprint(p.name, i), filepath.Join(dir, "work"), line[0], line[1:]...)
		process.SetEnv("ADDRESS="+address, "SENTINELS="+strings.Join(sentinels, " "), "EVENTS="+r.events,
			"PYTHONPATH="+script(t, "."), "PYTHONDONTWRITEBYTECODE=1", "PYTHONUNBUFFERED=1", "LANG=C.UTF-8")
		flaky.Must(t, process.Start())
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("--- %s\n%s", process.Name(), process.LogTail(10))
			}
			flaky.Must(t, process.Kill())
		})
		r.processes = append(r.processes, process)
	}
	return r
}

// supervise counts and restarts the worker if it has exited, as a service manager would.
func (r *jobRun) supervise(t *testing.T) {
	if !r.processes[0].Running() {
		t.Fatalf("the producer of %s has exited", r.name)
	}
	if worker := r.processes[len(r.processes)-1]; !worker.Running() {
		r.exits++
		flaky.Must(t, worker.Start())
	}
}

// jobHistory is what a program has recorded so far.
type jobHistory struct {
	put    []int       // In ascending order.
	done   map[int]int // How often each job has run.
	errors int
	texts  []string // Of the errors, in no particular order.
	exits  int
}

// history reads the program's events and its worker's log.
func (r *jobRun) history(t *testing.T) jobHistory {
	events, err := os.ReadFile(r.events)
	flaky.Must(t, err)
	h := jobHistory{done: map[int]int{}, exits: r.exits}
	for line := range strings.Lines(string(events)) {
		event, what, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch n, _ := strconv.Atoi(what); event {
		case "put":
			h.put = append(h.put, n)
		case "done":
			h.done[n]++
		case "error":
			h.texts = append(h.texts, what)
		}
	}
	if r.logged != "" {
		log, err := os.ReadFile(r.processes[1].LogPath())
		flaky.Must(t, err)
		h.texts = append(h.texts, regexp.MustCompile(r.logged).FindAllString(string(log), -1)...)
	}
	h.errors = len(h.texts)
	return h
}

// last returns the number of the last job that the server has acknowledged, or 0.
func (h jobHistory) last() int {
	if len(h.put) == 0 {
		return 0
	}
	return h.put[len(h.put)-1]
}
