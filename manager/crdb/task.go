package crdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/regions/roster"
)

// The statuses of tasks.
const (
	queued   = "queued"
	started  = "started"
	finished = "finished"
	failed   = "failed"
)

// task is a long-running change to an Active-Active database. It is stored in the state of the
// cluster that received the request, whose leading manager runs its steps.
type task struct {
	ID        string    `json:"id"`
	Number    int       `json:"number"` // in the order of the requests
	GUID      string    `json:"guid"`
	Operation string    `json:"operation"`
	Who       string    `json:"who"`
	Status    string    `json:"status"`
	Machine   int       `json:"machine,omitempty"` // the machine that ran the last step
	Started   time.Time `json:"started,omitzero"`
	Ended     time.Time `json:"ended,omitzero"`
	Waiting   string    `json:"waiting,omitempty"` // what blocks the next step
	Errors    []failure `json:"errors,omitempty"`
	work      `json:"work"`
}

// work is the part of a task that is erased when the task ends. It contains all the secrets.
type work struct {
	Wanted  *description   `json:"wanted,omitempty"`
	Own     int            `json:"own,omitempty"` // the local instance's ID; 0: not identified yet
	Leaving []instance     `json:"leaving,omitempty"`
	Logins  map[int]*login `json:"logins,omitempty"` // by instance ID
	Force   bool           `json:"force,omitempty"`
	dryRun  bool           // the task is not stored

	Steps []step `json:"steps,omitempty"`
	Done  int    `json:"done,omitempty"` // the index of the next step
	// Decided is set after the commit point and during a rollback. A failed step is then recorded
	// and skipped.
	Decided  bool     `json:"decided,omitempty"`
	Clusters []string `json:"clusters,omitempty"` // IDs of the clusters that have passed doAdmit
	Source   string   `json:"source,omitempty"`   // HOST:PORT of the region from which new ones sync
	Shared   []string `json:"shared,omitempty"`   // key patterns to make writable in all regions
}

// failure is the error of a step in one cluster.
type failure struct {
	Cluster string `json:"cluster_name"`
	Code    string `json:"error_code"`
	Text    string `json:"description"`
}

func (t *task) ended() bool { return t.Status == finished || t.Status == failed }

// instance looks up a remaining or leaving instance.
func (t *task) instance(id int) *instance {
	return cmp.Or(t.Wanted.instance(id), (&description{Instances: t.Leaving}).instance(id))
}

// tasksOf returns all tasks, the oldest first.
func tasksOf(s *state.State) []*task {
	return slices.SortedFunc(slices.Values(objects[task](s, taskField)), func(a, b *task) int { return a.Number - b.Number })
}

// Limits on the running tasks, on all stored tasks, and on the retention of ended ones.
const (
	maxRunning = 16
	maxTasks   = 100
	keptFor    = 24 * time.Hour
)

// begin stores a task and drops the oldest ended ones. It fails if the database already has a
// running task, or if too many tasks are running.
func begin(s *state.State, t *task) ([]system.Event, error) {
	all, running := tasksOf(s), 0
	t.Number = 1
	for i, other := range all {
		t.Number = other.Number + 1
		switch {
		case !other.ended() && other.GUID == t.GUID:
			return nil, &state.Problem{Code: "crdb_busy", Text: "task " + other.ID + " is running on this database: try again when it has finished", Busy: true}
		case !other.ended():
			running++
		case len(all)-i >= maxTasks:
			if err := s.SetOther(taskField+other.ID, nil); err != nil {
				return nil, err
			}
		}
	}
	if running >= maxRunning {
		return nil, &state.Problem{Code: "busy", Text: "too many tasks are running: try again shortly", Busy: true}
	}
	return []system.Event{{Type: events.TaskRequested, Text: t.title()}}, s.SetOther(taskField+t.ID, t)
}

// title names a task that hasn't ended, for the log.
func (t *task) title() string {
	return fmt.Sprintf("%s of %s (%s), task %s", t.Operation, t.Wanted.Name, t.GUID, t.ID)
}

// worker runs the steps of tasks on the leading manager.
type worker struct {
	*Service
	// retryTimeout is how long a failing order is retried, and stallTimeout is how long a database
	// may make no progress.
	retryTimeout, stallTimeout time.Duration

	mu       sync.Mutex
	attempts map[string]*attempts // by task ID
	term     int64                // the leading manager's term to which attempts belongs
}

// attempts is a task's retry state. It is kept in memory only, so a different leading manager
// restarts the timeouts, and does not count the time without a leader.
type attempts struct {
	peers   map[int]*peer
	failing time.Time // when the step began to fail, or zero
	moved   time.Time // when the step started or last made progress
	slots   int64     // the slots that a new instance had synced by then
}

// Tasks returns the leading manager's tasks for this package.
func (v *Service) Tasks() []control.Task {
	w := &worker{Service: v, retryTimeout: 30 * time.Second, stallTimeout: 3 * time.Minute}
	return []control.Task{
		{Name: "change an Active-Active database", Of: running, Due: func(*state.State, int) bool { return true }, Step: w.step, Explain: w.explain},
		{Name: "clean up Active-Active databases and tasks", Due: func(s *state.State, _ int) bool { return len(obsolete(s, time.Now())) > 0 }, Step: v.forget},
	}
}

func running(s *state.State) (numbers []int) {
	for _, t := range tasksOf(s) {
		if !t.ended() {
			numbers = append(numbers, t.Number)
		}
	}
	return numbers
}

// numbered returns the task with a number that running has returned for the same state.
func numbered(s *state.State, number int) *task {
	all := tasksOf(s)
	return all[slices.IndexFunc(all, func(t *task) bool { return t.Number == number })]
}

func (w *worker) attemptsAt(t *task) *attempts {
	w.mu.Lock()
	defer w.mu.Unlock()
	if term := w.Cluster.State().Term; term != w.term { // another manager has led meanwhile
		w.term, w.attempts = term, nil
	}
	if w.attempts[t.ID] == nil {
		kept := map[string]*attempts{t.ID: {peers: map[int]*peer{}, moved: time.Now()}}
		for _, other := range tasksOf(w.Cluster.State()) {
			if a := w.attempts[other.ID]; a != nil && !other.ended() {
				kept[other.ID] = a
			}
		}
		w.attempts = kept
	}
	return w.attempts[t.ID]
}

// step attempts a task's next step, and records its success or final failure.
func (w *worker) step(ctx context.Context, s *state.State, number int) error {
	t := numbered(s, number)
	if t.Status == queued {
		return w.update(ctx, t, func(t *task) { t.Status, t.Started = started, time.Now() })
	}
	a := w.attemptsAt(t)
	now, err := w.runStep(ctx, t, a.peers)
	if ctx.Err() != nil { // the manager is stopping
		return ctx.Err()
	}
	if err != nil && w.shouldRetry(a, now, err) {
		return fmt.Errorf("%s: %w", t.instance(t.Steps[t.Done].At).Name, err)
	}
	*a = attempts{peers: a.peers, moved: time.Now()}
	return w.update(ctx, t, func(t *task) {
		if err == nil {
			err = t.succeed(now, s.Cluster.ID)
		}
		if err != nil {
			t.fail(err)
		}
	})
}

// shouldRetry updates the retry state after an error, and reports whether to repeat the step.
func (w *worker) shouldRetry(a *attempts, now *report, err error) bool {
	var problem *state.Problem
	refused := errors.As(err, &problem)
	if errors.As(err, new(control.Later)) || refused && problem.Code == "db_busy" {
		if now != nil && now.Regions != nil && len(now.Regions.Regions) > 0 && now.Regions.Regions[0].Slots > a.slots {
			a.moved, a.slots = time.Now(), now.Regions.Regions[0].Slots
		}
		a.failing = time.Time{}
		return time.Since(a.moved) < w.stallTimeout
	}
	// Do not retry refusals. In particular, repeating a wrong password would lock the user out.
	if refused && !problem.Busy && problem.Code != "connect_error" {
		return false
	}
	if a.failing.IsZero() {
		a.failing = time.Now()
	}
	return time.Since(a.failing) < w.retryTimeout
}

// runStep sends the order for a task's next step. It returns control.Later until the instance has
// reached the requested state.
func (v *Service) runStep(ctx context.Context, t *task, peers map[int]*peer) (now *report, err error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	next := t.Steps[t.Done]
	o := &order{Do: next.Do, From: t.Own, To: next.At, CRDB: t.Wanted, Of: t.Source, Shared: t.Shared, Force: t.Force, DryRun: t.dryRun}
	for _, in := range t.Leaving {
		o.Regions = append(o.Regions, in.Region)
	}
	if peers[next.At] == nil {
		peers[next.At] = &peer{address: t.instance(next.At).Address, login: t.Logins[next.At]}
	}
	if next.At == t.Own {
		now, err = v.execute(ctx, t.Who, o)
	} else {
		now, err = v.send(ctx, peers[next.At], o)
	}
	if err != nil {
		return nil, err
	}
	waits := false
	switch {
	case next.Do == doAdmit, now.Status == "" && (next.Do == doDelete || t.Operation == opDelete):
	case now.Status == "":
		return nil, state.Invalid("db_not_found", "the database of instance %d was deleted", next.At)
	case next.Do == doDelete:
		waits = true
	case next.Do == doCreate && now.Status == state.Failed:
		return nil, state.Invalid("creation_failed", "%s", cut(now.Reason, 500))
	case next.Do == doCreate:
		waits = now.Status != state.Active || now.Address == ""
	case next.Do == doStore:
		waits = now.Status == state.Changing
	case next.NotesShared:
		waits = now.Regions == nil
	// An added instance is a secondary region ("copy") if users have given * a primary region.
	case next.Do == doLook && len(t.Leaving) == 0:
		waits = now.Regions == nil || now.Regions.Role != "active" && (now.Regions.Role != "copy" || t.Operation == opCreate)
	}
	if waits {
		return now, control.Later(cut(fmt.Sprintf("its database is %s: %s", now.Status, cmp.Or(now.Reason, "this may take a moment")), 500))
	}
	return now, nil
}

// succeed advances the task past its current step, unless the report shows that the request was
// invalid. here is the ID of this cluster.
func (t *task) succeed(now *report, here string) error {
	next := t.Steps[t.Done]
	if next.Do == doAdmit {
		if slices.Contains(t.Clusters, now.Cluster) {
			return invalid("another instance is in the same cluster: each instance needs its own")
		}
		if t.Clusters = append(t.Clusters, now.Cluster); now.Cluster == here {
			t.Own = next.At
		}
		if t.Own == 0 && len(t.Clusters) == len(t.Wanted.Instances) {
			return invalid("no instance is in the cluster that received the request: send it to a participating cluster")
		}
	}
	if next.NotesShared && now.Regions != nil {
		for _, h := range now.Regions.Homes {
			if h.Region == roster.All {
				t.Shared = append(t.Shared, h.Pattern)
			}
		}
	}
	t.Source = cmp.Or(t.Source, now.Address)
	t.Decided = t.Decided || next.Decides
	t.Done++
	return nil
}

// fail records the failure of the current step. Unless the task is decided, it replaces the
// remaining steps with a rollback.
func (t *task) fail(why error) {
	next := t.Steps[t.Done]
	f := failure{Cluster: t.instance(next.At).Name, Code: "connect_error", Text: cut(why.Error(), 600)}
	if problem := new(state.Problem); errors.As(why, &problem) {
		f.Code = cut(problem.Code, 40)
	} else if errors.As(why, new(control.Later)) {
		f.Code = "timeout"
	}
	if left := t.advice(next, f.Code); left != "" {
		f.Text += ". " + left
	}
	t.Errors = append(t.Errors, f)
	if t.Decided {
		t.Done++
		return
	}
	var undo []step
	begun := t.Steps[:t.Done+1] // the failed step may have taken effect
	if f.Code == codeExists {   // that instance belongs to another task
		begun = t.Steps[:t.Done]
	}
	for _, taken := range slices.Backward(begun) {
		if undo = append(undo, taken.Undo...); taken.Do == doCreate {
			t.Leaving = append(t.Leaving, *t.instance(taken.At))
		}
	}
	t.Steps, t.Done, t.Decided = append(t.Steps[:t.Done+1], undo...), t.Done+1, true
}

// advice describes what a failed step leaves behind and how to fix it, or returns "".
func (t *task) advice(at step, code string) string {
	switch {
	case t.Operation == opDelete && at.Do == doDelete:
		return "This instance and those that the task did not reach still exist: delete the database again"
	case !t.Decided && at.At != t.Own && (at.Do == doTry || at.Do == doLook && len(t.Leaving) > 0) && slices.Contains([]string{"connect_error", "db_not_found", codeNotFound}, code):
		return fmt.Sprintf("Nothing was changed. If the instance is permanently lost, run \"crdb remove-instance --instance-id %d --force\"", at.At)
	case !t.Decided:
		return ""
	case at.Do == doDelete:
		return fmt.Sprintf("Its database may still exist: to delete it, run \"crdb purge-instance --crdb-guid %s --instance-id %d\" in that cluster", t.GUID, at.At)
	case at.Do == doRemove:
		return "The new instance may still be listed as a region: check and remove it there with \"quorate manager database regions\""
	case at.Do == doClose:
		return "The new instance may still be allowed to join: run \"crdb update --force\" to revoke that"
	case at.Do == doOpen:
		return fmt.Sprintf("One region may still execute all writes for %.300q: run \"quorate manager database regions DATABASE home ALL --keys PATTERN\" to undo that", strings.Join(t.Shared, " "))
	}
	return "It may still have the previous configuration and instance list: run \"crdb update --force\" to update it"
}

// update commits an edit to a task, unless another manager has advanced the task since was.
func (w *worker) update(ctx context.Context, was *task, edit func(*task)) error {
	_, err := w.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		t, happened := &task{}, []system.Event{}
		if !s.Other(taskField+was.ID, t) || t.Status != was.Status || t.Done != was.Done {
			return nil, nil
		}
		t.Machine, t.Waiting = s.Leader, ""
		if edit(t); t.Done == len(t.Steps) {
			happened = append(happened, t.end())
		}
		return happened, s.SetOther(taskField+t.ID, t)
	})
	return err
}

// end sets a task's final status, erases its secrets and returns the event to log.
func (t *task) end() system.Event {
	e := system.Event{Type: events.TaskFinished, Text: t.title()}
	t.Status, t.Ended, t.work = finished, time.Now(), work{}
	for _, f := range t.Errors {
		t.Status, e.Type = failed, events.TaskFailed
		e.Text += "; " + f.Cluster + ": " + f.Text
	}
	return e
}

// explain stores in the task what it is waiting for.
func (w *worker) explain(ctx context.Context, s *state.State, number int, why error) {
	if t, text := numbered(s, number), cut(why.Error(), 600); t.Waiting != text {
		_ = w.update(ctx, t, func(t *task) { t.Waiting = text }) // the next call retries
	}
}

// obsolete returns the state updates for cleanup: tombstones for deleted instances, and nil for
// expired tasks and tombstones.
func obsolete(s *state.State, now time.Time) map[string]any {
	all := map[string]any{}
	for _, t := range tasksOf(s) {
		if t.ended() && now.Sub(t.Ended) > keptFor {
			all[taskField+t.ID] = nil
		}
	}
	for _, r := range objects[record](s, recordField) {
		switch {
		case s.Databases[r.Database] != nil:
		case r.Gone.IsZero():
			all[recordField+r.GUID] = &record{description: description{GUID: r.GUID, Task: r.Task, Key: r.Key}, Own: r.Own, Database: r.Database, Gone: now}
		case now.Sub(r.Gone) > keptFor:
			all[recordField+r.GUID] = nil
		}
	}
	return all
}

func (v *Service) forget(ctx context.Context, _ *state.State, _ int) error {
	_, err := v.Cluster.Change(ctx, "", func(s *state.State) (happened []system.Event, err error) {
		for name, object := range obsolete(s, time.Now()) {
			happened, err = []system.Event{}, errors.Join(err, s.SetOther(name, object))
		}
		return happened, err
	})
	return err
}
