package alerts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// post office that hands over what it gets to a list, or fails.
type office struct {
	got  []string // subjects
	fail error
	hang bool
}

func (o *office) way() channel {
	return channel{name: "mail", ready: func(s *Sender) bool { return s.mails() }, to: recipients, connect: func(ctx context.Context, _ *state.State) (sendFunc, func(), error) {
		return func(ctx context.Context, s *state.State, m *message, to int) error {
			if o.hang {
				<-ctx.Done()
				return ctx.Err()
			}
			if o.fail != nil {
				return o.fail
			}
			subject, _ := compose(s.Cluster.Name, linesFor(s, s.Cluster.UserByID(to), m.Lines))
			o.got = append(o.got, fmt.Sprint(to, " ", subject))
			return nil
		}, func() {}, nil
	}}
}

// reached returns a cluster with a mail server and two users: 1 reads all, 2 what is about database 1.
func reached(t *testing.T) *clustertest.Cluster {
	c := clustertest.New(t, 3)
	c.Set(t, func(s *state.State) {
		for id := 1; id <= 120; id++ {
			s.Databases[id] = &state.Database{ID: id, Wanted: state.Wanted{Name: fmt.Sprint("db-", id)}}
		}
		for _, u := range []*state.User{{Email: "all@b.c", Roles: []int{1}, Mail: state.Mail{Cluster: true, Databases: []string{"all"}}}, {Email: "one@b.c", Roles: []int{1}, Mail: state.Mail{Databases: []string{"1"}}},
			{Email: "off@b.c", Roles: []int{1}, Mail: state.Mail{Off: true, Cluster: true}}, {Name: "no-address", Roles: []int{1}, Mail: state.Mail{Cluster: true}}} {
			s.AddUser(u)
		}
		if err := s.SetOther(senderField, &Sender{Host: "mail"}); err != nil {
			t.Error(err)
		}
	})
	return c
}

// raise has alerts hold, or not any more.
func raise(t *testing.T, c *clustertest.Cluster, on bool, databases ...int) {
	t.Helper()
	c.Set(t, func(s *state.State) {
		for _, id := range databases {
			a := &Alert{Name: "bdb_size", Object: id}
			s.Other(a.field(), a)
			a.On, a.Since, a.Level, a.Text = on, time.Now(), health.Warning, fmt.Sprintf("db-%d is nearly full.", id)
			if err := s.SetOther(a.field(), a); err != nil {
				t.Error(err)
			}
		}
	})
}

// run has managers work for a while: each step of whichever is due.
func run(t *testing.T, c *clustertest.Cluster, d time.Duration, managers ...*Teller) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(max(2*time.Second, d/200)) {
		for _, m := range managers {
			if m.due(c.State(), time.Now()) {
				if err := m.step(t.Context(), c.State(), 0); err != nil {
					t.Error(err)
				}
			}
		}
	}
}

// TestOneMessage: a hundred alerts at once are one mail for each reader, who gets what he wants to know, and the same when they are over.
func TestOneMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, o := reached(t), &office{}
		m := &Teller{Cluster: c, channel: o.way()}
		all := make([]int, 120)
		for i := range all {
			all[i] = i + 1
		}
		raise(t, c, true, all...)
		run(t, c, 10*time.Minute, m)
		raise(t, c, false, 1, 2)
		run(t, c, 10*time.Minute, m)
		want := []string{"1 [cluster.local] db-1 is nearly full. And 119 more.", "2 [cluster.local] db-1 is nearly full.", "1 [cluster.local] Resolved: db-1 is nearly full. And 1 more.", "2 [cluster.local] Resolved: db-1 is nearly full."}
		if !slices.Equal(o.got, want) {
			t.Errorf("%q", o.got)
		}
	})
}

// TestLeadersChange: whoever leads, and however often that changes, each message is sent once.
func TestLeadersChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, o := reached(t), &office{}
		for i := range 10 {
			raise(t, c, i%2 == 0, 2)
			run(t, c, 2*time.Minute, &Teller{Cluster: c, channel: o.way()}, &Teller{Cluster: c, channel: o.way()})
		}
		if len(o.got) != 10 {
			t.Errorf("%d messages: %q", len(o.got), o.got)
		}
	})
}

// TestLeaderDies: one that dies before it has said that a message is sent has it sent again, by another one and after a while.
func TestLeaderDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, o := reached(t), &office{}
		raise(t, c, true, 2)
		time.Sleep(time.Minute)
		dead, m := &Teller{Cluster: c, channel: o.way()}, &message{}
		if _, err := c.Change(t.Context(), "", func(s *state.State) ([]system.Event, error) { return dead.begin(s, m, time.Now()) }); err != nil || m.ID == "" {
			t.Fatal(err, m)
		}
		next := &Teller{Cluster: c, channel: o.way()}
		run(t, c, time.Minute, next)
		if len(o.got) != 0 {
			t.Errorf("two send at the same time: %q", o.got)
		}
		run(t, c, 5*time.Minute, next)
		if len(o.got) != 1 {
			t.Errorf("%q", o.got)
		}
	})
}

// TestServerHangs: while a mail server hangs, status says so; later alerts wait, and are in one message when it answers.
func TestServerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, o := reached(t), &office{hang: true}
		m := &Teller{Cluster: c, channel: o.way()}
		raise(t, c, true, 2)
		run(t, c, 10*time.Minute, m)
		raise(t, c, true, 3)
		raise(t, c, true, 4)
		run(t, c, 10*time.Minute, m)
		if text := undelivered(c.State()); len(text) != 1 || !strings.HasPrefix(text[0], "Sending alerts by mail has been failing since ") {
			t.Errorf("status says %q", text)
		}
		o.hang = false
		c.Set(t, func(s *state.State) { // as when somebody gives another server
			if err := retryNow(s); err != nil {
				t.Error(err)
			}
		})
		run(t, c, 10*time.Second, m)
		if len(o.got) != 1 {
			t.Errorf("not at once: %q", o.got)
		}
		run(t, c, 20*time.Minute, m)
		if want := []string{"1 [cluster.local] db-2 is nearly full.", "1 [cluster.local] db-3 is nearly full. And 1 more."}; !slices.Equal(o.got, want) || undelivered(c.State()) != nil {
			t.Errorf("%q, %q", o.got, undelivered(c.State()))
		}
	})
}

// TestRefused: who can't get mails is in the log once, and holds nobody up. What fails for a day is given up.
func TestRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, o := reached(t), &office{fail: &permanentError{errors.New("no such user")}}
		m := &Teller{Cluster: c, channel: o.way()}
		raise(t, c, true, 2)
		run(t, c, 10*time.Minute, m)
		if got := c.Happened(t); !slices.Equal(got, []string{"alert_message_failed"}) {
			t.Errorf("%v", got)
		}
		o.fail = errors.New("try later")
		raise(t, c, true, 3)
		run(t, c, time.Minute, m)
		time.Sleep(25 * time.Hour)
		run(t, c, time.Minute, m)
		if got := c.Happened(t); len(got) != 2 || undelivered(c.State()) != nil {
			t.Errorf("%v %v", got, undelivered(c.State()))
		}
	})
}
