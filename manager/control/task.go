package control

import (
	"context"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Task is a reconciliation loop of the leading manager. Another manager may take over between or
// during steps, so each step must first inspect the actual state.
//
// Task is a struct instead of an interface, because most tasks are just two functions and can omit
// the optional fields.
type Task struct {
	// Name identifies the task in the log.
	Name string
	// Of returns the IDs of the task's objects, such as databases, which are processed
	// concurrently. If Of is nil, the task applies to the whole cluster and gets the ID 0.
	Of func(s *state.State) []int
	// Due reports whether there is work to do. It is called after each state change, after each
	// step and every two seconds, and must not block.
	Due func(s *state.State, id int) bool
	// Step commits or starts the next piece of work, with a timeout of one minute. While the task
	// is due, Step is called again: immediately if it succeeded and the state has changed,
	// otherwise after a backoff.
	Step func(ctx context.Context, s *state.State, id int) error
	// Explain tells users why steps keep failing. If it is nil, the reason goes to this manager's
	// log.
	Explain func(ctx context.Context, s *state.State, id int, why error)
	// Rights marks a task that updates a database's ACLs. A starting server waits for such tasks
	// before it admits clients (acl.go).
	Rights bool
}

// Later is an error that describes what a step is waiting for. It does not indicate a failure.
type Later string

func (l Later) Error() string { return string(l) }

// urgent marks an error whose backoff is limited to maxUrgentBackoff.
type urgent struct{ error }

func (u urgent) Unwrap() error { return u.error }

// Urgent wraps a step's error so that the step is retried quickly, because clients may be waiting.
// It returns nil for nil.
func Urgent(err error) error {
	if err == nil {
		return nil
	}
	return urgent{err}
}

// The bounds of the exponential backoff between steps.
const (
	minBackoff       = 30 * time.Millisecond
	maxUrgentBackoff = 8 * minBackoff
	maxBackoff       = time.Second
)
