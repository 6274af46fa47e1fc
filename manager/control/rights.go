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

// A database whose machines were away may know users who have lost their rights. So its servers let nobody in until their machine's manager says that
// the users are as they should be (package host), and that one asks the leading manager. Only this one changes users of databases, a change at a time:
// if the machine's own manager did it, too, it could bring back by a state that is a moment old whom the leading one has just removed.

// settlesAgain is the pause between two looks whether a database knows its users.
const settlesAgain = 5 * time.Millisecond

// ErrNotLeading is returned by a manager that doesn't lead.
var ErrNotLeading = errors.New("this manager is not the leader")

// Settle has a database know who may do what there, and returns when it does. The state has to be one that was read after the call came.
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
			l.beginSoon()
		}
		if !retry.Sleep(ctx, settlesAgain) {
			return fmt.Errorf("%s: %w", l.Tasks[i].Name, ctx.Err())
		}
	}
}

// hurried returns a channel that is closed when somebody waits for a task.
func (l *Leader) hurried() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hurry == nil {
		l.hurry = make(chan struct{})
	}
	return l.hurry
}

// beginSoon ends all pauses.
func (l *Leader) beginSoon() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hurry != nil {
		close(l.hurry)
		l.hurry = nil
	}
}

// defaults is what databases know of the user default: by whom and with which rules, by their numbers. Safe for concurrent use.
type defaults struct {
	mu    sync.Mutex
	known map[int]string
	turns map[int]chan struct{} // of one: only one command at a time, as a late one could bring back a password
}

// turn returns what has to be held while a database is told.
func (f *defaults) turn(database int) chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.turns == nil {
		f.turns, f.known = map[int]chan struct{}{}, map[int]string{}
	}
	if f.turns[database] == nil {
		f.turns[database] = make(chan struct{}, 1)
	}
	return f.turns[database]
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

// DefaultTask has a database know at once what clients may do without a name, if that has changed. Else it comes with all the rest that has changed, some
// of which can take long.
func (b *Databases) DefaultTask() Task {
	return Task{Name: "apply a database's client password", Rights: true, Of: (*state.State).DatabaseIDs,
		Due: func(s *state.State, id int) bool {
			d := s.Databases[id]
			return d != nil && d.Status == state.Changing && d.Adoption == nil && b.Users.Limited(d) && !b.defaults.knows(id, b.defaultText(s, d))
		},
		Step: func(ctx context.Context, s *state.State, id int) error {
			var failed error
			for _, at := range s.Databases[id].AskedFirst() { // also those that seem to be away: one that is back is known to be some seconds later
				within, cancel := context.WithTimeout(ctx, answersIn)
				err := b.tellDefault(within, id, at)
				if cancel(); err == nil {
					return nil
				}
				failed = errors.Join(failed, err)
			}
			return Urgent(failed)
		}}
}

// answersIn is how long a member has for an answer that may be away.
const answersIn = time.Second

// defaultText identifies the rules of the user default, and who tells them.
func (b *Databases) defaultText(s *state.State, d *state.Database) string {
	return fmt.Sprint(s.Term, b.Users.Default(&d.Wanted))
}

// tellDefault has a database know the user default as the newest state has him.
func (b *Databases) tellDefault(ctx context.Context, id int, at *state.Member) error {
	turn := b.defaults.turn(id)
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	s := b.Cluster.State()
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
