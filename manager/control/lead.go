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

const (
	lookEvery   = 2 * time.Second // for what isn't in the state, such as machines that are away
	stepTakes   = time.Minute     // at the most
	explainedIn = 5 * time.Second // something has to be in the way for so long until people read of it, or of something else
)

// Cluster is the cluster's state, as far as the leading manager needs it.
type Cluster interface {
	// State returns what is known now. Nobody changes it.
	State() *state.State
	// News returns a channel that somebody can receive from when the state has changed.
	News() <-chan struct{}
	// Machine returns the number of this machine.
	Machine() int
	// Leads reports whether the leader of the system database is on this machine.
	Leads(ctx context.Context) (bool, error)
	// Change edits the state, and returns the new one when it is stored. Without events there is nothing to change.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Leader works at tasks as long as the leader of the system database is on its machine. All managers have one.
type Leader struct {
	Cluster Cluster
	Tasks   []Task
	Log     hclog.Logger

	mu    sync.Mutex
	busy  map[object]bool
	hurry chan struct{} // closed when somebody waits (rights.go); nil: nobody has looked
	steps sync.WaitGroup
}

// object is one that a task is about.
type object struct {
	task *Task
	id   int
}

// Run works until ctx ends, and returns when the last step has.
func (l *Leader) Run(ctx context.Context) {
	defer l.steps.Wait()
	l.mu.Lock()
	l.busy = map[object]bool{}
	l.mu.Unlock()
	for {
		select {
		case <-l.Cluster.News():
		case <-l.hurried():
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

// begin has somebody work at an object if there is something to do, and nobody does it yet.
func (l *Leader) begin(ctx context.Context, s *state.State, o object) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.busy[o] || !o.task.Due(s, o.id) {
		return
	}
	l.busy[o] = true
	l.steps.Go(func() { // ends when nothing is left to do, at the latest when ctx does
		l.work(ctx, o)
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.busy, o)
	})
}

// leads reports whether this manager leads. When it begins to it raises the term, so that what a former leader still has on its way is refused.
func (l *Leader) leads(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lookEvery)
	defer cancel()
	leads, err := l.Cluster.Leads(ctx)
	now, own := l.Cluster.State(), l.Cluster.Machine()
	if err != nil || !leads || now.Recovery != nil { // of that the others know nothing yet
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

// work takes one step after the other until nothing is left to do, or until this manager doesn't lead any more.
func (l *Leader) work(ctx context.Context, o object) {
	explained, said, pause := time.Now(), "", soon
	for ctx.Err() == nil {
		s := l.Cluster.State()
		if s.Leader != l.Cluster.Machine() || !slices.Contains(o.task.objects(s), o.id) || !o.task.Due(s, o.id) {
			return
		}
		err := o.step(ctx, s)
		if err == nil && l.Cluster.State().Revision != s.Revision {
			pause = soon
			continue
		}
		if err != nil && time.Since(explained) > explainedIn {
			if explained = time.Now(); o.task.Explain != nil {
				o.task.Explain(ctx, s, o.id, err)
			} else if said != err.Error() {
				said = err.Error()
				l.say(o, err)
			}
		}
		if errors.As(err, new(urgent)) {
			pause = min(pause, urgently)
		}
		select {
		case <-ctx.Done():
		case <-l.hurried():
		case <-time.After(pause):
		}
		pause = min(2*pause, patiently)
	}
}

func (o object) step(ctx context.Context, s *state.State) error {
	ctx, cancel := context.WithTimeout(ctx, stepTakes)
	defer cancel()
	return o.task.Step(ctx, s, o.id)
}

// say writes into the log why a task isn't done.
func (l *Leader) say(o object, why error) {
	if errors.As(why, new(Later)) {
		l.Log.Info("a task is waiting", "task", o.task.Name, "of", o.id, "reason", why)
		return
	}
	l.Log.Warn("a task failed and will be retried", "task", o.task.Name, "of", o.id, "reason", why)
}
