package actions

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/report"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// A job is a one-off process, such as a backup or an import, which the cluster's state records as
// an action. Each manager runs the jobs that the state assigns to its machine, and stores their
// outcomes there. Jobs never move between machines, because an unreachable machine may still be
// running them.

// Host describes the local machine, for building the command lines of jobs.
type Host struct {
	Dir     string // the manager's directory
	Program string // the path of this executable
	// Socket returns the operator socket of a database's local member, or "" if there is none.
	Socket func(database int) string
}

// errorPrefix matches the subcommand's name at the start of an error. It is stripped, because the
// user did not type that command.
var errorPrefix = regexp.MustCompile(`^quorate [a-z]+: `)

const (
	pollInterval = 300 * time.Millisecond // between checks of the state
	maxRunning   = 2                      // jobs per machine; further jobs wait
	jobsDir      = "jobs"
)

// Runner starts, monitors and cleans up the jobs of one machine.
type Runner struct {
	Cluster Cluster
	Host    Host
	// Fresh reports whether the state has been read from the system database. Until then no job
	// directory is removed, because the local state file may predate the job.
	Fresh func() bool
	Log   hclog.Logger

	mu     sync.Mutex
	busy   map[string]bool
	logged map[string]string
	steps  sync.WaitGroup

	starting sync.Mutex
}

func (r *Runner) dir(id string) string { return filepath.Join(r.Host.Dir, jobsDir, id) }

// Run manages jobs until ctx is canceled. Their processes keep running afterwards.
func (r *Runner) Run(ctx context.Context) {
	defer r.steps.Wait()
	r.busy, r.logged = map[string]bool{}, map[string]string{}
	for ctx.Err() == nil {
		r.reconcile(ctx)
		retry.Sleep(ctx, pollInterval)
	}
}

// reconcile starts a step for each job that has a local directory or should run here, unless a step
// for that job is in progress.
func (r *Runner) reconcile(ctx context.Context) {
	s, own := r.Cluster.State(), r.Cluster.Machine()
	ids, err := localJobs(r.Host.Dir)
	if err != nil {
		r.logOnce(jobsDir, err)
	}
	for id, a := range s.Actions {
		if a.Job != nil && a.Machine == own && a.Status == state.ActionRunning && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		r.mu.Lock()
		taken := r.busy[id]
		r.busy[id] = true
		r.mu.Unlock()
		if taken {
			continue
		}
		r.steps.Go(func() { // ends after one step, or with ctx
			if err := r.step(ctx, id); err != nil && ctx.Err() == nil {
				r.logOnce(id, err)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.busy, id)
		})
	}
}

// RemoveAll stops all jobs in a manager's directory and deletes their files. It is for a machine
// that has left its cluster.
func RemoveAll(ctx context.Context, dir string) error {
	ids, err := localJobs(dir)
	for _, id := range ids {
		err = errors.Join(err, jobs.Remove(ctx, filepath.Join(dir, jobsDir, id)))
	}
	return err
}

// localJobs returns the IDs of the jobs in a manager's directory.
func localJobs(dir string) (ids []string, err error) {
	entries, err := os.ReadDir(filepath.Join(dir, jobsDir))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		ids = append(ids, e.Name())
	}
	return ids, err
}

// logOnce logs a job's error unless it repeats the previous one.
func (r *Runner) logOnce(id string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logged[id] != err.Error() {
		r.logged[id] = err.Error()
		r.Log.Error("cannot process a job", "job", id, "reason", err)
	}
}

// step compares a job's process with the state, and starts, stops, finishes or removes the job.
func (r *Runner) step(ctx context.Context, id string) error {
	s, dir := r.Cluster.State(), r.dir(id)
	a := s.Actions[id]
	if a == nil || a.Job == nil || a.Machine != r.Cluster.Machine() {
		if !r.Fresh() {
			return nil
		}
		return jobs.Remove(ctx, dir)
	}
	now := jobs.Look(dir)
	switch k := Find(a.Kind); {
	case a.Status != state.ActionRunning: // keep the log while the action is listed
		if err := jobs.Stop(ctx, dir); err != nil {
			return err
		}
		return errors.Join(os.RemoveAll(r.Host.secrets(a)), jobs.RemoveTemp(dir))
	case now.Outcome != nil && now.Outcome.Problem != "":
		return r.end(ctx, a, state.ActionFailed, errorPrefix.ReplaceAllString(now.Outcome.Problem, ""))
	case now.Outcome != nil:
		text := jobs.Clean(strings.TrimSpace(now.Outcome.Output))
		if k != nil && k.Result != nil {
			text = jobs.Clean(k.Result(now.Outcome.Output))
		} else if k != nil && k.summary != nil {
			result, _ := resultOf(dir)
			text = jobs.Clean(k.summary(result))
		}
		return r.end(ctx, a, state.ActionCompleted, text)
	case a.Job.Cancelled:
		if err := jobs.Stop(ctx, dir); err != nil {
			return err
		}
		return r.end(ctx, a, state.ActionCancelled, "")
	case now.Running && k != nil && k.Tend != nil:
		return k.Tend(&r.Host, s, a)
	case now.Running:
		return nil
	case k == nil:
		return r.end(ctx, a, state.ActionFailed, fmt.Sprintf("node %d runs an earlier release that does not support this job", a.Machine))
	case now.Begun && !k.Again:
		return r.end(ctx, a, state.ActionFailed, "its process was killed, or its machine went down")
	default:
		err := r.start(k, s, a)
		if err != nil && !k.Again {
			return r.end(ctx, a, state.ActionFailed, err.Error())
		}
		return err
	}
}

// start launches a job's process, unless maxRunning jobs are already running.
func (r *Runner) start(k *Kind, s *state.State, a *state.Action) error {
	r.starting.Lock()
	defer r.starting.Unlock()
	ids, err := localJobs(r.Host.Dir)
	if err != nil {
		return err
	}
	if running := slices.DeleteFunc(ids, func(id string) bool { return !jobs.Runs(r.dir(id)) }); len(running) >= maxRunning {
		return nil
	}
	args, err := k.Args(&r.Host, s, a)
	if err != nil {
		return err
	}
	spec := jobs.Spec{Program: r.Host.Program, Args: args, Silent: k.Silent}
	if k.Env != nil {
		spec.Env = k.Env(&r.Host, s, a)
	}
	spec.Env = append(spec.Env, report.FileVariable+"="+resultFile)
	return jobs.Start(r.dir(a.ID), r.Host.Program, spec)
}

// end records a job's outcome in the state.
func (r *Runner) end(ctx context.Context, a *state.Action, status state.ActionStatus, text string) error {
	result, output := resultOf(r.dir(a.ID))
	_, err := r.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		now := s.Actions[a.ID]
		if now == nil || now.Status != state.ActionRunning {
			return nil, nil
		}
		now.End(status, text, time.Now())
		now.Result = *result
		if k := Find(now.Kind); k != nil && k.Ended != nil {
			if err := k.Ended(s, now, output); err != nil {
				return nil, err
			}
		}
		switch status {
		case state.ActionCompleted:
			return append(warningEvents(now), event(now, "succeeded", "INFO")), nil
		case state.ActionCancelled:
			return append(warningEvents(now), event(now, "ended", "INFO")), nil
		}
		return append(warningEvents(now), event(now, "failed", "ERROR")), nil
	})
	return err
}

// Status returns the status of this machine's unfinished jobs by ID.
func (r *Runner) Status() map[string]jobs.Status {
	all := map[string]jobs.Status{}
	s := r.Cluster.State()
	if s == nil {
		return all
	}
	for id, a := range s.Actions {
		if a.Job != nil && a.Machine == r.Cluster.Machine() && a.Status == state.ActionRunning {
			all[id] = jobs.Look(r.dir(id))
		}
	}
	return all
}

// ReadLog returns the tail of a local job's log.
func (r *Runner) ReadLog(id string, most int64) ([]byte, error) {
	if a := r.Cluster.State().Actions[id]; a == nil { // the ID comes from a request, and becomes a path
		return nil, &state.Problem{Code: "action_not_found", Text: "the action does not exist or has expired", Missing: true}
	}
	return jobs.ReadLog(r.dir(id), most)
}
