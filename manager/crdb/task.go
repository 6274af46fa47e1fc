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

// task is a request that takes a while, in the state of the cluster that was asked.
type task struct {
	ID        string    `json:"id"`
	Number    int       `json:"number"` // in the order of the requests
	GUID      string    `json:"guid"`
	Operation string    `json:"operation"`
	Who       string    `json:"who"`
	Status    string    `json:"status"`
	Machine   int       `json:"machine,omitempty"` // whose manager has taken the last step
	Started   time.Time `json:"started,omitzero"`
	Ended     time.Time `json:"ended,omitzero"`
	Waiting   string    `json:"waiting,omitempty"` // what is in the way of the next step
	Errors    []failure `json:"errors,omitempty"`
	work      `json:"work"`
}

// work is what a task needs until it ends. All secrets are in here.
type work struct {
	Wanted  *description   `json:"wanted,omitempty"`
	Own     int            `json:"own,omitempty"` // ID of this cluster's instance; 0: none has said yet that it is here
	Leaving []instance     `json:"leaving,omitempty"`
	Logins  map[int]*login `json:"logins,omitempty"` // by IDs of instances
	Force   bool           `json:"force,omitempty"`
	dryRun  bool           // the task is not stored

	Steps []step `json:"steps,omitempty"`
	Done  int    `json:"done,omitempty"` // how many of them
	// Decided: a step that fails is noted, and the next one is taken. So it is while steps are undone, too.
	Decided  bool     `json:"decided,omitempty"`
	Clusters []string `json:"clusters,omitempty"` // IDs of those that have admitted an instance
	Source   string   `json:"source,omitempty"`   // HOST:PORT of a region that new ones get the data from
	Shared   []string `json:"shared,omitempty"`   // patterns of keys that all regions are to write
}

// failure is what has gone wrong at a cluster.
type failure struct {
	Cluster string `json:"cluster_name"`
	Code    string `json:"error_code"`
	Text    string `json:"description"`
}

func (t *task) over() bool { return t.Status == finished || t.Status == failed }

// instance returns one that stays or leaves.
func (t *task) instance(id int) *instance {
	return cmp.Or(t.Wanted.instance(id), (&description{Instances: t.Leaving}).instance(id))
}

// tasksOf returns all, the oldest first.
func tasksOf(s *state.State) []*task {
	return slices.SortedFunc(slices.Values(objects[task](s, taskField)), func(a, b *task) int { return a.Number - b.Number })
}

// Bounds of what the state has: tasks that run, and those that are kept with them, for so long.
const (
	mostRunning = 16
	mostTasks   = 100
	keptFor     = 24 * time.Hour
)

// begin stores a task, unless another one is at work on its database.
func begin(s *state.State, t *task) ([]system.Event, error) {
	all, running := tasksOf(s), 0
	t.Number = 1
	for i, other := range all {
		t.Number = other.Number + 1
		switch {
		case !other.over() && other.GUID == t.GUID:
			return nil, &state.Problem{Code: "crdb_busy", Text: "task " + other.ID + " is running on this database: try again when it has finished", Busy: true}
		case !other.over():
			running++
		case len(all)-i >= mostTasks:
			if err := s.SetOther(taskField+other.ID, nil); err != nil {
				return nil, err
			}
		}
	}
	if running >= mostRunning {
		return nil, &state.Problem{Code: "busy", Text: "too many tasks are running: try again shortly", Busy: true}
	}
	return []system.Event{{Type: events.TaskRequested, Text: t.title()}}, s.SetOther(taskField+t.ID, t)
}

// title names a task that hasn't ended, for the log.
func (t *task) title() string {
	return fmt.Sprintf("%s of %s (%s), task %s", t.Operation, t.Wanted.Name, t.GUID, t.ID)
}

// worker takes the steps of tasks while its manager leads.
type worker struct {
	*Service
	// failsFor is how long an order is repeated that fails, and stallsFor how long a database may not get any further.
	failsFor, stallsFor time.Duration

	mu       sync.Mutex
	attempts map[string]*attempts // by IDs of tasks
}

// attempts is what a worker remembers of a task. Another manager begins anew with that: time in which none has led doesn't count.
type attempts struct {
	peers   map[int]*peer
	failing time.Time // since when the step does; zero: it doesn't
	moved   time.Time // when it has begun, or got further
	slots   int64     // that a new instance had then
}

// Tasks returns what the leading manager does for this package.
func (v *Service) Tasks() []control.Task {
	w := &worker{Service: v, failsFor: 30 * time.Second, stallsFor: 3 * time.Minute}
	return []control.Task{
		{Name: "change an Active-Active database", Of: running, Due: func(*state.State, int) bool { return true }, Step: w.step, Explain: w.explain},
		{Name: "clean up Active-Active databases and tasks", Due: func(s *state.State, _ int) bool { return len(outlived(s, time.Now())) > 0 }, Step: v.forget},
	}
}

func running(s *state.State) (numbers []int) {
	for _, t := range tasksOf(s) {
		if !t.over() {
			numbers = append(numbers, t.Number)
		}
	}
	return numbers
}

// numbered returns one of those that running has named for a state.
func numbered(s *state.State, number int) *task {
	all := tasksOf(s)
	return all[slices.IndexFunc(all, func(t *task) bool { return t.Number == number })]
}

func (w *worker) attemptsAt(t *task) *attempts {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.attempts[t.ID] == nil {
		kept := map[string]*attempts{t.ID: {peers: map[int]*peer{}, moved: time.Now()}}
		for _, other := range tasksOf(w.Cluster.State()) {
			if a := w.attempts[other.ID]; a != nil && !other.over() {
				kept[other.ID] = a
			}
		}
		w.attempts = kept
	}
	return w.attempts[t.ID]
}

// step takes the next one of a task, or notes that it can't be taken.
func (w *worker) step(ctx context.Context, s *state.State, number int) error {
	t := numbered(s, number)
	if t.Status == queued {
		return w.update(ctx, t, func(t *task) { t.Status, t.Started = started, time.Now() })
	}
	a := w.attemptsAt(t)
	now, err := w.take(ctx, t, a.peers)
	if ctx.Err() != nil { // this manager ends
		return ctx.Err()
	}
	if err != nil && w.repeats(a, now, err) {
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

// repeats reports whether a step is taken again after an error.
func (w *worker) repeats(a *attempts, now *report, err error) bool {
	var problem *state.Problem
	refused := errors.As(err, &problem)
	if errors.As(err, new(control.Later)) || refused && problem.Code == "db_busy" {
		if now != nil && now.Regions != nil && len(now.Regions.Regions) > 0 && now.Regions.Regions[0].Slots > a.slots {
			a.moved, a.slots = time.Now(), now.Regions.Regions[0].Slots
		}
		a.failing = time.Time{}
		return time.Since(a.moved) < w.stallsFor
	}
	if refused && !problem.Busy && problem.Code != "connect_error" { // above all a wrong password, which would lock its user out
		return false
	}
	if a.failing.IsZero() {
		a.failing = time.Now()
	}
	return time.Since(a.failing) < w.failsFor
}

// take sends the order of a task's next step, and returns control.Later while its instance isn't as that says.
func (v *Service) take(ctx context.Context, t *task, peers map[int]*peer) (now *report, err error) {
	ctx, cancel := context.WithTimeout(ctx, answersIn)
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
		now, err = v.follow(ctx, t.Who, o)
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
	case next.Do == doLook && len(t.Leaving) == 0: // a new one is a copy where people have given * a home
		waits = now.Regions == nil || now.Regions.Role != "active" && (now.Regions.Role != "copy" || t.Operation == opCreate)
	}
	if waits {
		return now, control.Later(cut(fmt.Sprintf("its database is %s: %s", now.Status, cmp.Or(now.Reason, "this may take a moment")), 500))
	}
	return now, nil
}

// succeed notes that the next step is taken, unless its report shows that the request was wrong. here is the ID of this cluster.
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

// fail notes that the next step can't be taken, and what is left because of that. Unless the task is decided its steps are undone from here on.
func (t *task) fail(why error) {
	next := t.Steps[t.Done]
	f := failure{Cluster: t.instance(next.At).Name, Code: "connect_error", Text: cut(why.Error(), 600)}
	if problem := new(state.Problem); errors.As(why, &problem) {
		f.Code = cut(problem.Code, 40)
	} else if errors.As(why, new(control.Later)) {
		f.Code = "timeout"
	}
	if left := t.left(next, f.Code); left != "" {
		f.Text += ". " + left
	}
	t.Errors = append(t.Errors, f)
	if t.Decided {
		t.Done++
		return
	}
	var undo []step
	begun := t.Steps[:t.Done+1] // nobody knows whether the last one has had its effect
	if f.Code == codeExists {   // that instance is another task's
		begun = t.Steps[:t.Done]
	}
	for _, taken := range slices.Backward(begun) {
		if undo = append(undo, taken.Undo...); taken.Do == doCreate {
			t.Leaving = append(t.Leaving, *t.instance(taken.At))
		}
	}
	t.Steps, t.Done, t.Decided = append(t.Steps[:t.Done+1], undo...), t.Done+1, true
}

// left says what stays as it is as a step has failed, and what helps; "": nothing does.
func (t *task) left(at step, code string) string {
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

// update changes a task, if no other manager has got further with it.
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

// end forgets what a task has needed, and returns what the log says of it.
func (t *task) end() system.Event {
	e := system.Event{Type: events.TaskFinished, Text: t.title()}
	t.Status, t.Ended, t.work = finished, time.Now(), work{}
	for _, f := range t.Errors {
		t.Status, e.Type = failed, events.TaskFailed
		e.Text += "; " + f.Cluster + ": " + f.Text
	}
	return e
}

// explain has the task show what it waits for.
func (w *worker) explain(ctx context.Context, s *state.State, number int, why error) {
	if t, text := numbered(s, number), cut(why.Error(), 600); t.Waiting != text {
		_ = w.update(ctx, t, func(t *task) { t.Waiting = text }) // it is tried again in a moment
	}
}

// outlived returns what is to be written for objects that are of no use any more: nil for those that go.
func outlived(s *state.State, now time.Time) map[string]any {
	all := map[string]any{}
	for _, t := range tasksOf(s) {
		if t.over() && now.Sub(t.Ended) > keptFor {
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
		for name, object := range outlived(s, time.Now()) {
			happened, err = []system.Event{}, errors.Join(err, s.SetOther(name, object))
		}
		return happened, err
	})
	return err
}
