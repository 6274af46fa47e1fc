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

// Each machine's manager has those jobs run that the state has there. A job stays on its machine: nobody else can know whether one that doesn't answer has
// stopped it, and it must never run twice at once. So one whose machine dies waits for it, or has failed, as its kind says.

// Host is a machine, as far as the command lines of jobs need it.
type Host struct {
	Dir     string // of the manager
	Program string // this one
	// Socket returns where the operator of a database's member here is served, "" if there is none.
	Socket func(database int) string
}

// command is how errors of this program begin: people who read them haven't typed it.
var command = regexp.MustCompile(`^quorate [a-z]+: `)

const (
	follows = 300 * time.Millisecond // the state
	atOnce  = 2                      // jobs on one machine: the others wait
	jobsDir = "jobs"
)

// Runner has the jobs of one machine run.
type Runner struct {
	Cluster Cluster
	Host    Host
	// Fresh reports whether the state has been read from the system database: what is only in this machine's file may be older than its jobs.
	Fresh func() bool
	Log   hclog.Logger

	mu    sync.Mutex
	busy  map[string]bool
	said  map[string]string
	steps sync.WaitGroup

	starting sync.Mutex
}

func (r *Runner) dir(id string) string { return filepath.Join(r.Host.Dir, jobsDir, id) }

// Run works until ctx ends. The jobs go on.
func (r *Runner) Run(ctx context.Context) {
	defer r.steps.Wait()
	r.busy, r.said = map[string]bool{}, map[string]string{}
	for ctx.Err() == nil {
		r.look(ctx)
		retry.Sleep(ctx, follows)
	}
}

// look has somebody work at each job that isn't as the state says.
func (r *Runner) look(ctx context.Context) {
	s, own := r.Cluster.State(), r.Cluster.Machine()
	ids, err := here(r.Host.Dir)
	if err != nil {
		r.complain(jobsDir, err)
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
		r.steps.Go(func() { // ends when the job has been told what to do, at the latest when ctx does
			if err := r.step(ctx, id); err != nil && ctx.Err() == nil {
				r.complain(id, err)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.busy, id)
		})
	}
}

// RemoveAll ends all jobs of a manager's directory, and deletes what they have left: the machine isn't in the cluster any more that wanted them.
func RemoveAll(ctx context.Context, dir string) error {
	ids, err := here(dir)
	for _, id := range ids {
		err = errors.Join(err, jobs.Remove(ctx, filepath.Join(dir, jobsDir, id)))
	}
	return err
}

// here returns the jobs of a manager's directory.
func here(dir string) (ids []string, err error) {
	entries, err := os.ReadDir(filepath.Join(dir, jobsDir))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		ids = append(ids, e.Name())
	}
	return ids, err
}

// complain writes into the log why a job can't be worked at, once.
func (r *Runner) complain(id string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.said[id] != err.Error() {
		r.said[id] = err.Error()
		r.Log.Error("cannot process a job", "job", id, "reason", err)
	}
}

// step does what is next for a job.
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
	case a.Status != state.ActionRunning: // its log stays for as long as it is in the list
		if err := jobs.Stop(ctx, dir); err != nil {
			return err
		}
		return errors.Join(os.RemoveAll(r.Host.secrets(a)), jobs.RemoveTemp(dir))
	case now.Outcome != nil && now.Outcome.Problem != "":
		return r.end(ctx, a, state.ActionFailed, command.ReplaceAllString(now.Outcome.Problem, ""))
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

// start has a job begin, unless there are enough of them.
func (r *Runner) start(k *Kind, s *state.State, a *state.Action) error {
	r.starting.Lock()
	defer r.starting.Unlock()
	ids, err := here(r.Host.Dir)
	if err != nil {
		return err
	}
	if running := slices.DeleteFunc(ids, func(id string) bool { return !jobs.Runs(r.dir(id)) }); len(running) >= atOnce {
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

// end writes down what has come of a job.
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

// Status returns how the jobs here are that haven't ended, by their IDs.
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

// ReadLog returns the end of what a job here has said.
func (r *Runner) ReadLog(id string, most int64) ([]byte, error) {
	if a := r.Cluster.State().Actions[id]; a == nil { // the ID comes from a request, and becomes a path
		return nil, &state.Problem{Code: "action_not_found", Text: "the action does not exist or has expired", Missing: true}
	}
	return jobs.ReadLog(r.dir(id), most)
}
