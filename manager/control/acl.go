package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/state"
)

// A database whose machines were down may still have users whose access has been revoked. Its
// servers therefore admit clients only when their machine's manager (package host) has confirmed
// with the leading manager that the ACLs are current.
//
// Only the leading manager changes ACLs, one change at a time. A local manager with a slightly
// stale state could otherwise restore a user that the leader has just removed.

// settlePollInterval is how often Settle checks whether a database's ACLs are current.
const settlePollInterval = 5 * time.Millisecond

// ErrNotLeading is returned by a manager that doesn't lead.
var ErrNotLeading = errors.New("this manager is not the leader")

// Settle wakes the tasks that update a database's ACLs, and waits until none is due. The caller
// must have refreshed the state after receiving the request.
func (l *Leader) Settle(ctx context.Context, database int) error {
	for asked := false; ; asked = true {
		s := l.Cluster.State()
		if s.Leader != l.Cluster.Machine() {
			return ErrNotLeading
		}
		i := slices.IndexFunc(l.Tasks, func(t Task) bool { return t.Rights && slices.Contains(t.objects(s), database) && t.Due(s, database) })
		if i < 0 {
			return nil
		}
		if !asked {
			l.wakeAll()
		}
		if !retry.Sleep(ctx, settlePollInterval) {
			return fmt.Errorf("%s: %w", l.Tasks[i].Name, ctx.Err())
		}
	}
}

// woken returns a channel that the next call of wakeAll closes.
func (l *Leader) woken() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wake == nil {
		l.wake = make(chan struct{})
	}
	return l.wake
}

// wakeAll interrupts the scheduler's wait and the backoff of every task.
func (l *Leader) wakeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wake != nil {
		close(l.wake)
		l.wake = nil
	}
}

// defaults remembers, by database ID, the defaultText that was last applied. Safe for concurrent
// use.
type defaults struct {
	mu    sync.Mutex
	known map[int]string
	locks map[int]chan struct{} // capacity 1; see lockOf
}

// lockOf returns the lock that serializes updates of a database's default user. A delayed update
// could otherwise restore an old password.
func (f *defaults) lockOf(database int) chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.locks == nil {
		f.locks, f.known = map[int]chan struct{}{}, map[int]string{}
	}
	if f.locks[database] == nil {
		f.locks[database] = make(chan struct{}, 1)
	}
	return f.locks[database]
}

func (f *defaults) knows(database int, text string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known[database] == text
}

func (f *defaults) note(database int, text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.known[database] = text
}

// DefaultTask returns the task that applies changes to a database's default user immediately.
// Reconciliation also applies them, but only after stages that can take a long time.
func (b *Databases) DefaultTask() Task {
	return Task{Name: "apply a database's client password", Rights: true, Of: (*state.State).DatabaseIDs,
		Due: func(s *state.State, id int) bool {
			d := s.Databases[id]
			return d != nil && d.Status == state.Changing && d.Adoption == nil && b.Users.Limited(d) && !b.defaults.knows(id, b.defaultText(s, d))
		},
		Step: func(ctx context.Context, s *state.State, id int) error {
			var failed error
			// Also try members that seem unreachable, because a machine's return is noticed seconds
			// later.
			for _, at := range s.Databases[id].AskedFirst() {
				within, cancel := context.WithTimeout(ctx, memberTimeout)
				err := b.setDefaultUser(within, id, at)
				if cancel(); err == nil {
					return nil
				}
				failed = errors.Join(failed, err)
			}
			return Urgent(failed)
		}}
}

// memberTimeout limits a command to a member that may be unreachable.
const memberTimeout = time.Second

// defaultText identifies the default user's ACL rules and the leading manager's term.
func (b *Databases) defaultText(s *state.State, d *state.Database) string {
	return fmt.Sprint(s.Term, b.Users.Default(&d.Wanted))
}

// setDefaultUser sends a database the default user's ACL rules from the latest state.
func (b *Databases) setDefaultUser(ctx context.Context, id int, at *state.Member) error {
	turn := b.defaults.lockOf(id)
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	s := b.Cluster.State()
	if s.Leader != b.Cluster.Machine() { // The term in s belongs to the successor.
		return ErrNotLeading
	}
	d := s.Databases[id]
	if d == nil {
		return nil
	}
	user := []any{"ACL", "SETUSER", "default"}
	for _, rule := range b.Users.Default(&d.Wanted) {
		user = append(user, rule)
	}
	if _, err := b.operate(ctx, s, d, at, user); err != nil {
		return err
	}
	b.defaults.note(id, b.defaultText(s, d))
	return nil
}
