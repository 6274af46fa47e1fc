package alerts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// way is how people are told.
type way struct {
	name  string // in Alert.Told, and in the field with the message under way
	ready func(o *Sender) bool
	// to returns who gets a message; nil: nobody wants it.
	to func(s *state.State, lines []Line) []int
	// connect returns what sends a message to one of those, and what is called at the end.
	connect func(ctx context.Context, s *state.State) (send sending, end func(), err error)
}

// sending sends a message to somebody, and returns why it has failed. A *final error is one that comes again.
type sending func(ctx context.Context, s *state.State, m *message, to int) error

// final is why somebody can't get a message, however often it is tried.
type final struct{ error }

func (f *final) Unwrap() error { return f.error }

// message is one that is under way.
type message struct {
	ID    string    `json:"id"`
	Lines []Line    `json:"lines"`
	To    []int     `json:"to"` // who hasn't got it yet: users' numbers; 0: the webhook
	Began time.Time `json:"began"`
	Tries int       `json:"tries,omitempty"`
	Next  time.Time `json:"next,omitzero"` // not before
	// Sending is since when a manager sends it; zero: none does.
	Sending time.Time `json:"sending,omitzero"`
	Problem string    `json:"problem,omitempty"` // why it was in vain
}

const (
	messageField = "alertmessage:"
	gatherFor    = 15 * time.Second // what follows from the same fault is in the same message
	messageEvery = time.Minute      // at the most
	sendsIn      = 30 * time.Second // then a server hangs
	// lostAfter is when somebody who said that he sends a message has died.
	lostAfter     = 2 * time.Minute
	firstPause    = 10 * time.Second // before a message is tried again, which doubles
	longestPause  = 10 * time.Minute
	givenUpAfter  = 24 * time.Hour
	mostProblem   = 300 // bytes
	mostRefusions = 5   // that are named
)

// Teller has people be told in one way. Safe for concurrent use.
type Teller struct {
	Cluster Cluster
	way     way

	// Owned by the step, of which there is one at a time.
	id   string       // of the last message
	done map[int]bool // who has got that, if the state doesn't say so yet

	mu   sync.Mutex
	last time.Time // when it has sent something; guarded by mu
}

// ByMail has people be told by mail.
func ByMail(c Cluster) control.Task { return (&Teller{Cluster: c, way: byMail}).Task() }

// ByWebhook has programs and chat systems be told.
func ByWebhook(c Cluster) control.Task { return (&Teller{Cluster: c, way: byWebhook}).Task() }

// Task is what the leading manager does by it.
func (t *Teller) Task() control.Task {
	return control.Task{Name: "send alerts by " + t.way.name, Due: func(s *state.State, _ int) bool { return t.due(s, time.Now()) }, Step: t.step}
}

// waiting returns what people don't know yet, if it can wait no longer.
func (t *Teller) waiting(s *state.State, now time.Time) (lines []*Alert) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.way.ready(SenderOf(s)) || now.Sub(t.last) < messageEvery {
		return nil
	}
	long := false
	for _, a := range sorted(Stored(s)) {
		if a.On != a.Told[t.way.name] {
			lines, long = append(lines, a), long || now.Sub(a.Since) >= gatherFor
		}
	}
	if !long {
		return nil
	}
	return lines
}

func (t *Teller) due(s *state.State, now time.Time) bool {
	m := message{}
	if !s.Other(messageField+t.way.name, &m) {
		return t.waiting(s, now) != nil
	}
	return now.After(m.Next) && now.Sub(m.Sending) > lostAfter || !t.way.ready(SenderOf(s))
}

func (t *Teller) step(ctx context.Context, _ *state.State, _ int) error {
	m := &message{}
	s, err := t.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		*m = message{}
		return t.begin(s, m, time.Now())
	})
	if err != nil || m.ID == "" {
		return err
	}
	refused, err := t.send(ctx, s, m)
	_, stored := t.Cluster.Change(context.WithoutCancel(ctx), "", func(s *state.State) ([]system.Event, error) { return t.end(s, m.ID, refused, err, time.Now()) })
	return stored
}

// begin has this manager send the message that is under way, or a new one, and returns it in m. That has no ID if there is nothing to send.
func (t *Teller) begin(s *state.State, m *message, now time.Time) ([]system.Event, error) {
	name := messageField + t.way.name
	if !t.due(s, now) {
		return nil, nil
	}
	if !s.Other(name, m) {
		for _, a := range t.waiting(s, now) {
			told := map[string]bool{t.way.name: a.On}
			for way, on := range a.Told {
				if way != t.way.name {
					told[way] = on
				}
			}
			a.Told = told
			if err := s.SetOther(a.field(), a); err != nil {
				return nil, err
			}
			m.Lines = append(m.Lines, a.line())
		}
		m.Began, m.To = now.UTC().Truncate(time.Second), t.way.to(s, m.Lines)
		if m.To == nil {
			return []system.Event{}, nil // nobody wants to know
		}
		m.ID = state.NewActionID()
	} else if !t.way.ready(SenderOf(s)) { // somebody has switched it off meanwhile
		m.ID = ""
		return []system.Event{}, s.SetOther(name, nil)
	}
	m.Sending = now.UTC()
	return []system.Event{}, s.SetOther(name, m)
}

// send sends a message to all who haven't got it, and returns why some never will. An error is why others may later.
func (t *Teller) send(ctx context.Context, s *state.State, m *message) (refused []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, sendsIn)
	defer cancel()
	if t.id != m.ID {
		t.id, t.done = m.ID, map[int]bool{}
	}
	send, end, err := t.way.connect(ctx, s)
	if err != nil {
		return nil, err
	}
	defer end()
	for _, to := range m.To {
		if t.done[to] {
			continue
		}
		failed := send(ctx, s, m, to)
		if f, never := failed.(*final); never {
			refused = append(refused, f.Error())
		} else if failed != nil {
			err = failed
			continue
		}
		t.done[to] = true
		t.mu.Lock()
		t.last = time.Now()
		t.mu.Unlock()
	}
	return refused, err
}

// end writes down what has become of a message.
func (t *Teller) end(s *state.State, id string, refused []string, failed error, now time.Time) ([]system.Event, error) {
	m, name, happened := &message{}, messageField+t.way.name, []system.Event{}
	if !s.Other(name, m) || m.ID != id {
		return nil, nil // another manager has taken this one for dead
	}
	if refused != nil {
		happened = append(happened, system.Event{Type: events.MessageFailed, Text: fmt.Sprintf("cannot send alerts by %s to %d recipient(s): %.*s", t.way.name, len(refused), mostProblem,
			strings.Join(refused[:min(len(refused), mostRefusions)], "; "))})
	}
	m.To = slices.DeleteFunc(m.To, func(to int) bool { return t.done[to] })
	problem := "timed out"
	if failed != nil {
		problem = fmt.Sprintf("%.*s", mostProblem, events.Line(failed.Error()))
	}
	switch {
	case len(m.To) == 0:
		return happened, s.SetOther(name, nil)
	case now.Sub(m.Began) > givenUpAfter:
		happened = append(happened, system.Event{Type: events.MessageFailed, Text: fmt.Sprintf("dropped a message with %d alerts because it could not be sent by %s: %s", len(m.Lines), t.way.name, problem)})
		return happened, s.SetOther(name, nil)
	}
	m.Sending, m.Next, m.Problem = time.Time{}, now.Add(min(firstPause<<min(m.Tries, 10), longestPause)).UTC(), problem
	m.Tries++
	return happened, s.SetOther(name, m)
}

// hurry has messages that couldn't be sent be tried again at once.
func hurry(s *state.State) error {
	for _, w := range []way{byMail, byWebhook} {
		m := message{}
		if s.Other(messageField+w.name, &m) && !m.Next.IsZero() {
			m.Next = time.Time{}
			if err := s.SetOther(messageField+w.name, &m); err != nil {
				return err
			}
		}
	}
	return nil
}

// undelivered says of each way that fails since when and why.
func undelivered(s *state.State) (all []string) {
	for _, w := range []way{byMail, byWebhook} {
		m := message{}
		if s.Other(messageField+w.name, &m) && m.Tries > 0 {
			all = append(all, fmt.Sprintf("Sending alerts by %s has been failing since %s UTC: %s.", w.name, m.Began.UTC().Format("15:04"), strings.TrimSuffix(m.Problem, ".")))
		}
	}
	return all
}
