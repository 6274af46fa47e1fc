package control

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file schedules the cluster's tasks: reconciliation loops that create databases, replace lost
// replicas, start backups and so on. Every machine has a manager, but only the leading one runs
// tasks. The managers hold no election of their own. They follow the Raft leadership of the system
// database, the Quorate server that stores their shared state.

const (
	lookEvery    = 2 * time.Second // polls for changes outside the state, such as machine failures
	stepTimeout  = time.Minute
	explainAfter = 5 * time.Second // minimum time before and between reports of a blocked task
)

// Cluster gives the leading manager access to the cluster's state.
type Cluster interface {
	// State returns the last known state, which must not be modified.
	State() *state.State
	// News returns a channel that signals state changes.
	News() <-chan struct{}
	// Machine returns the ID of this machine.
	Machine() int
	// Leads reports whether the leader of the system database is on this machine.
	Leads(ctx context.Context) (bool, error)
	// Change commits an edit and returns the new state. If edit returns nil events, nothing is
	// stored.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Leader runs tasks while the system database's primary is on its machine. Every manager has one.
type Leader struct {
	Cluster Cluster
	Tasks   []Task
	Log     hclog.Logger

	mu    sync.Mutex
	busy  map[object]bool
	wake  chan struct{} // closed by wakeAll to end all backoffs; created on demand
	steps sync.WaitGroup
}

// object is a unit of work: a task and one of the IDs that it applies to.
type object struct {
	task *Task
	id   int
}

// Run schedules tasks until ctx is canceled, and then waits for the running steps.
func (l *Leader) Run(ctx context.Context) {
	defer l.steps.Wait()
	l.mu.Lock()
	l.busy = map[object]bool{}
	l.mu.Unlock()
	for {
		select {
		case <-l.Cluster.News():
		case <-l.woken():
		case <-time.After(lookEvery):
		case <-ctx.Done():
			return
		}
		if !l.leads(ctx) {
			continue
		}
		s := l.Cluster.State()
		for i := range l.Tasks {
			for _, id := range l.Tasks[i].objects(s) {
				l.begin(ctx, s, object{&l.Tasks[i], id})
			}
		}
	}
}

func (t *Task) objects(s *state.State) []int {
	if t.Of == nil {
		return []int{0}
	}
	return t.Of(s)
}

// begin starts a goroutine for an object if its task is due and none is running.
func (l *Leader) begin(ctx context.Context, s *state.State, o object) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.busy[o] || !o.task.Due(s, o.id) {
		return
	}
	l.busy[o] = true
	l.steps.Go(func() { // ends when the task is no longer due, or with ctx
		l.work(ctx, o)
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.busy, o)
	})
}

// leads reports whether this is the leading manager. On taking over, it increments the term, so
// that databases reject a former leader's delayed commands.
func (l *Leader) leads(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lookEvery)
	defer cancel()
	leads, err := l.Cluster.Leads(ctx)
	now, own := l.Cluster.State(), l.Cluster.Machine()
	if err != nil || !leads || now.Recovery != nil { // a recovery is not committed yet
		return false
	}
	if now.Leader == own {
		return true
	}
	now, err = l.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		if s.Leader == own {
			return nil, nil
		}
		s.Leader = own
		s.Term++
		return []system.Event{{Type: events.LeaderChanged, Machine: own}}, nil
	})
	return err == nil && now.Leader == own
}

// work repeats a task's step, with backoff, until the task is no longer due or another manager
// leads.
func (l *Leader) work(ctx context.Context, o object) {
	explained, said, pause := time.Now(), "", minBackoff
	for ctx.Err() == nil {
		s := l.Cluster.State()
		if s.Leader != l.Cluster.Machine() || !slices.Contains(o.task.objects(s), o.id) || !o.task.Due(s, o.id) {
			return
		}
		err := o.step(ctx, s)
		if err == nil && l.Cluster.State().Revision != s.Revision {
			pause = minBackoff
			continue
		}
		if err != nil && time.Since(explained) > explainAfter {
			if explained = time.Now(); o.task.Explain != nil {
				o.task.Explain(ctx, s, o.id, err)
			} else if said != err.Error() {
				said = err.Error()
				l.logDelay(o, err)
			}
		}
		if errors.As(err, new(urgent)) {
			pause = min(pause, maxUrgentBackoff)
		}
		select {
		case <-ctx.Done():
		case <-l.woken():
		case <-time.After(pause):
		}
		pause = min(2*pause, maxBackoff)
	}
}

func (o object) step(ctx context.Context, s *state.State) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return o.task.Step(ctx, s, o.id)
}

// logDelay logs why a task has not finished.
func (l *Leader) logDelay(o object, why error) {
	if errors.As(why, new(Later)) {
		l.Log.Info("a task is waiting", "task", o.task.Name, "of", o.id, "reason", why)
		return
	}
	l.Log.Warn("a task failed and will be retried", "task", o.task.Name, "of", o.id, "reason", why)
}
