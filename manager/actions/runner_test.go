package actions

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/jobs/jobstest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/test/poll"
)

func TestMain(m *testing.M) { jobstest.Main(m) }

// scripts are jobs that run what their setting says.
func scripts(t *testing.T) {
	args := func(_ *Host, _ *state.State, a *state.Action) ([]string, error) {
		return []string{"script", a.Job.Settings["run"]}, nil
	}
	was := kinds
	kinds = append(slices.Clone(kinds), &Kind{Name: "once", Settings: map[string]string{"run": "script"}, Args: args},
		&Kind{Name: "again", Settings: map[string]string{"run": "script"}, Args: args, Again: true})
	t.Cleanup(func() { kinds = was })
}

// host is machine 1 of a cluster, with a manager that can end and begin again.
type host struct {
	*clustertest.Cluster
	t     *testing.T
	dir   string
	fresh bool
	end   func() // the manager
	begun int    // jobs, each for a database of its own
}

func newHost(t *testing.T) *host {
	scripts(t)
	h := &host{Cluster: clustertest.New(t, 2), t: t, dir: t.TempDir(), fresh: true}
	h.Set(t, func(s *state.State) {
		for id := 1; id < 10; id++ {
			s.Databases[id] = &state.Database{ID: id, Status: state.Active, Members: []*state.Member{{ID: id, Machine: 1, Joined: true}}}
		}
	})
	h.manage()
	t.Cleanup(func() {
		h.end()
		for _, id := range h.State().ActionIDs() {
			if err := jobs.Stop(context.Background(), h.path(id)); err != nil {
				t.Error(err)
			}
		}
	})
	return h
}

// manage has a manager begin.
func (h *host) manage() {
	program, err := os.Executable()
	if err != nil {
		h.t.Fatal(err)
	}
	fresh := h.fresh
	r := &Runner{Cluster: h.Cluster, Host: Host{Dir: h.dir, Program: program}, Fresh: func() bool { return fresh }, Log: hclog.NewNullLogger()}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { // ends with the manager
		defer close(ended)
		r.Run(ctx)
	}()
	h.end = func() {
		cancel()
		<-ended
	}
}

func (h *host) path(id string, names ...string) string {
	return filepath.Join(append([]string{h.dir, jobsDir, id}, names...)...)
}

func (h *host) begin(kind state.ActionKind, script string) string {
	h.t.Helper()
	h.begun++
	a, err := Begin(h.t.Context(), h, Request{Kind: kind, Database: h.begun, Settings: map[string]string{"run": script}, Who: "ann"}, func(int) bool { return true })
	if err != nil {
		h.t.Fatal(err)
	}
	return a.ID
}

// until waits until an action has a status.
func (h *host) until(id string, status state.ActionStatus) *state.Action {
	h.t.Helper()
	var result *state.Action
	poll.NoError(h.t, time.Minute, "the action has the status", func() error {
		if a := h.State().Actions[id]; a.Status == status {
			result = a
			return nil
		}
		return fmt.Errorf("want %s, got %+v, %+v", status, h.State().Actions[id], jobs.Look(h.path(id)))
	})
	return result
}

// TestRunner: a job outlives its manager, runs once, and what has come of it is in the list.
func TestRunner(t *testing.T) {
	h := newHost(t)
	id := h.begin("once", `echo $$ >> runs; until [ -e go ]; do sleep 0.01; done; echo "all is well"`)
	jobstest.Read(t, h.path(id, "runs"))
	h.end()
	h.manage()
	if err := os.WriteFile(h.path(id, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a := h.until(id, state.ActionCompleted)
	if runs := jobstest.Read(t, h.path(id, "runs")); strings.Contains(runs, "\n") || a.Text != "all is well" || a.Who != "ann" || a.Machine != 1 || a.Ended.IsZero() {
		t.Errorf("%+v, runs: %q", a, runs)
	}
	id = h.begin("once", `echo "no room" >&2; exit 1`)
	if a := h.until(id, state.ActionFailed); a.Text != "no room" {
		t.Errorf("%+v", a)
	}
	if want := []string{"once_started", "once_succeeded", "once_started", "once_failed"}; !slices.Equal(h.Happened(t), want) {
		t.Errorf("%v, want %v", h.Happened(t), want)
	}
}

// TestCancel: when a job is called off its process is gone, also if its manager ends meanwhile.
func TestCancel(t *testing.T) {
	h := newHost(t)
	id := h.begin("once", `trap 'exit 1' TERM; echo $$ > runs; while :; do sleep 0.01; done`)
	jobstest.Read(t, h.path(id, "runs"))
	h.end()
	if _, err := Cancel(t.Context(), h, "bob", id); err != nil {
		t.Fatal(err)
	}
	h.manage()
	if a := h.until(id, state.ActionCancelled); jobs.Runs(h.path(id)) {
		t.Errorf("it runs: %+v", a)
	}
	if _, err := Cancel(t.Context(), h, "bob", id); err == nil {
		t.Error("one that has ended was called off")
	}
	if _, err := Cancel(t.Context(), h, "bob", "none"); err == nil {
		t.Error("none was called off")
	}
}

// TestKilled: what becomes of a job whose machine went down is decided by its kind, and it never runs twice at once.
func TestKilled(t *testing.T) {
	if _, err := exec.LookPath("flock"); err != nil {
		t.Skip("flock is not installed")
	}
	h := newHost(t)
	const script = `exec 9> lock; flock -n 9 || echo twice >> runs; echo $$ >> runs; until [ -e go ]; do sleep 0.01; done`
	once, again := h.begin("once", script), h.begin("again", script)
	for _, id := range []string{once, again} {
		jobstest.Read(t, h.path(id, "runs"))
		if err := syscall.Kill(-jobs.Look(h.path(id)).PID, syscall.SIGKILL); err != nil { // the group of our own child
			t.Fatal(err)
		}
	}
	if a := h.until(once, state.ActionFailed); !strings.Contains(a.Text, "killed") {
		t.Errorf("%+v", a)
	}
	poll.True(t, time.Minute, "the job restarts", func() bool {
		return strings.Count(jobstest.Read(t, h.path(again, "runs")), "\n") != 0
	})
	if err := os.WriteFile(h.path(again, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	h.until(again, state.ActionCompleted)
	if runs := jobstest.Read(t, h.path(again, "runs")); strings.Contains(runs, "twice") || strings.Count(runs, "\n") != 1 {
		t.Errorf("runs: %q", runs)
	}
}

// TestManyJobs: they wait for each other.
func TestManyJobs(t *testing.T) {
	h := newHost(t)
	var ids []string
	for range 2 * maxRunning {
		ids = append(ids, h.begin("once", `echo run > runs; until [ -e ../../go ]; do sleep 0.01; done`))
	}
	running := func() (count int) {
		for _, id := range ids {
			if jobs.Runs(h.path(id)) {
				count++
			}
		}
		return count
	}
	poll.NoError(t, time.Minute, "enough jobs run", func() error {
		if running() >= maxRunning {
			return nil
		}
		return fmt.Errorf("%d run", running())
	})
	for range 100 {
		if running() > maxRunning {
			t.Fatalf("%d run", running())
		}
		time.Sleep(5 * time.Millisecond)
	}
	if err := os.WriteFile(filepath.Join(h.dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		h.until(id, state.ActionCompleted)
	}
}

// TestForgotten: what a job has left goes when the list has forgotten it, but not by a state that may be older.
func TestForgotten(t *testing.T) {
	h := newHost(t)
	h.end()
	id := h.begin("once", `echo run > runs; exec sleep 1000`)
	h.manage()
	jobstest.Read(t, h.path(id, "runs"))
	h.end()
	h.fresh = false
	h.Set(t, func(s *state.State) { delete(s.Actions, id) })
	h.manage()
	for range 2 * pollInterval / (10 * time.Millisecond) {
		if !jobs.Runs(h.path(id)) {
			t.Fatal("it was ended")
		}
		time.Sleep(10 * time.Millisecond)
	}
	h.end()
	h.fresh = true
	h.manage()
	poll.True(t, time.Minute, "the job's directory is removed", func() bool {
		_, err := os.Stat(h.path(id))
		return os.IsNotExist(err)
	})
}

// TestRemoveAll: a machine that has left its cluster has nothing of its jobs any more.
func TestRemoveAll(t *testing.T) {
	h := newHost(t)
	id := h.begin("once", `echo run > runs; exec sleep 1000`)
	jobstest.Read(t, h.path(id, "runs"))
	h.end()
	if err := RemoveAll(t.Context(), h.dir); err != nil {
		t.Fatal(err)
	}
	if ids, err := localJobs(h.dir); len(ids) > 0 || err != nil {
		t.Errorf("%v are left, %v", ids, err)
	}
	if err := RemoveAll(t.Context(), t.TempDir()); err != nil { // there never were any
		t.Error(err)
	}
}

// TestAway: nobody waits for a job whose machine stays away, unless it begins again there.
func TestAway(t *testing.T) {
	h := newHost(t)
	task := Away(h)
	begin := func(kind state.ActionKind) string {
		a, err := Begin(t.Context(), h, Request{Kind: kind, Machine: 2}, func(int) bool { return true })
		if err != nil {
			t.Fatal(err)
		}
		return a.ID
	}
	once, again := begin("once"), begin("again")
	h.Set(t, func(s *state.State) { s.Machines[2].Absent = time.Now().Add(-awayAfter / 2) })
	if task.Due(h.State(), 2) {
		t.Error("it is given up soon")
	}
	h.Set(t, func(s *state.State) { s.Machines[2].Absent = time.Now().Add(-2 * awayAfter) })
	if !task.Due(h.State(), 2) || task.Due(h.State(), 1) {
		t.Error("it isn't given up, or another machine's is")
	}
	if err := task.Step(t.Context(), h.State(), 2); err != nil {
		t.Fatal(err)
	}
	h.until(once, state.ActionFailed)
	h.until(again, state.ActionRunning)
	if task.Due(h.State(), 2) {
		t.Error("it is given up again")
	}
}

// TestWarnings covers a tool that saves its result and fails, and one of an earlier release.
func TestWarnings(t *testing.T) {
	h := newHost(t)
	saved := h.until(h.begin("once", `echo '{"warnings":["look"]}' > "$QUORATE_JOB_RESULT"; exit 1`), state.ActionFailed)
	printed := h.until(h.begin("once", `echo "warning: look" >&2`), state.ActionCompleted)
	if got := slices.Concat(saved.Result.Warnings, printed.Result.Warnings); !slices.Equal(got, []string{"look", "look"}) {
		t.Errorf("got the warnings %q", got)
	}
	want := []string{"once_started", "once_warning", "once_failed", "once_started", "once_warning", "once_succeeded"}
	if got := h.Happened(t); !slices.Equal(got, want) {
		t.Errorf("got the events %v, want %v", got, want)
	}
}

// TestUnfinishedRestoreWarns covers a tool that is killed after it has committed a restore.
func TestUnfinishedRestoreWarns(t *testing.T) {
	h := newHost(t)
	a := h.until(h.begin("once", `echo '{"unfinished":"committed"}' > "$QUORATE_JOB_RESULT"; kill -9 $$`), state.ActionFailed)
	if !slices.Equal(a.Result.Warnings, []string{"committed"}) || !slices.Contains(h.Happened(t), "once_warning") {
		t.Errorf("got the result %+v and the events %v", a.Result, h.Happened(t))
	}
}
