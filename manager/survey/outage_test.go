package survey

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/control/controltest"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// surveyed returns a surveyor for d, and a function that sets what its server on machine 1 reports.
func surveyed(t *testing.T, d *state.Database, members int) (*Surveyor, func(*host.Figures)) {
	c, m, in := clustertest.New(t, 3), &controltest.Machines{}, &atomic.Pointer[cluster.Cluster]{}
	in.Store(c.Cluster)
	c.Set(t, func(s *state.State) {
		s.Databases[d.ID] = d
		for id := 1; id <= members; id++ {
			s.AddMember(d, id).Joined = true
		}
	})
	return &Surveyor{Cluster: in, Machines: m}, func(f *host.Figures) {
		m.SetReport(&host.Report{Machine: 1, Members: map[string]*host.Figures{state.ServerName(d.ID, d.Members[0]): f}})
	}
}

func TestServersDecideAvailability(t *testing.T) {
	layout := func(groups string) *host.Figures {
		l, err := shards.Parse(`{"groups":[{"id":0}` + groups + `]}`)
		if err != nil {
			t.Fatal(err)
		}
		return &host.Figures{Shards: l}
	}
	follower := func(link string) *host.Figures {
		return &host.Figures{Info: map[string]string{"master_link_status": link}}
	}
	const led, leaderless = `,{"id":1,"slots":[{}],"leader":"a"}`, `,{"id":2,"slots":[{}]}`
	for name, one := range map[string]struct {
		status      state.Status
		first, then *host.Figures
		unavailable bool
	}{
		"primary":          {status: state.Active, first: layout(led)},
		"follower":         {status: state.Active, first: follower("up")},
		"election":         {status: state.Active, first: layout(leaderless), then: layout(led)},
		"slow reply":       {status: state.Active, then: layout(led)},
		"creation":         {status: state.Pending},
		"deletion":         {status: state.Deleting},
		"no server":        {status: state.Active, unavailable: true},
		"no shards":        {status: state.Active, first: layout(""), unavailable: true},
		"cut-off follower": {status: state.Active, first: follower("down"), unavailable: true},
		"one shard of two": {status: state.Changing, first: layout(led + leaderless), unavailable: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &state.Database{ID: 1, Status: one.status}
			o, report := surveyed(t, d, 3)
			report(one.first)
			if one.then != nil {
				defer time.AfterFunc(2*time.Second, func() { report(one.then) }).Stop()
			}
			if why := o.Unserved(t.Context(), o.Cluster.Load().State(), d); (why != "") != one.unavailable {
				t.Errorf("%s: got %q, want unavailable: %v", name, why, one.unavailable)
			}
		})
	}
}

// TestServerWithoutManager checks that the database's own server counts while its manager restarts.
func TestServerWithoutManager(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	d := &state.Database{ID: 1, Members: []*state.Member{{Machine: 1}}, Wanted: state.Wanted{Port: l.Addr().(*net.TCPAddr).Port}}
	s := &state.State{Machines: map[int]*state.Machine{1: {Address: "127.0.0.1"}}}
	now := &Survey{Serving: map[int]bool{1: true}}
	if !now.available(t.Context(), s, d) {
		t.Error("the database is unavailable although its server runs")
	}
	l.Close()
	if now.available(t.Context(), s, d) {
		t.Error("the database is available although only the system server runs")
	}
}

// TestSlowServers checks servers that miss the report's timeout because they wait for a frozen peer.
func TestSlowServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &state.Database{ID: 1, Status: state.Active}
		o, _ := surveyed(t, d, 3)
		o.Machines.(*controltest.Machines).Answer = func(*state.Database, *state.Member, []any) (string, error) {
			return `{"groups":[{"id":1,"slots":[{}],"leader":"a"}]}`, nil
		}
		if why := o.Unserved(t.Context(), o.Cluster.Load().State(), d); why != "" {
			t.Error(why)
		}
	})
}

// TestFrozenOnlyServer checks that one slow survey is enough, because two would time out a scrape.
func TestFrozenOnlyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &state.Database{ID: 1, Status: state.Active}
		o, _ := surveyed(t, d, 1)
		const silence = time.Second + probeTimeout // the report, then the probe
		o.Machines.(*controltest.Machines).Answer = func(*state.Database, *state.Member, []any) (string, error) {
			<-time.After(silence)
			return "", context.DeadlineExceeded
		}
		began := time.Now()
		if why := o.Unserved(t.Context(), o.Cluster.Load().State(), d); why == "" || time.Since(began) > silence {
			t.Errorf("got %q after %s", why, time.Since(began))
		}
	})
}

// TestFrozenServerDelaysNoSurvey checks that only the question about its database waits for a probe.
func TestFrozenServerDelaysNoSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &state.Database{ID: 1, Status: state.Active}
		o, _ := surveyed(t, d, 1)
		o.Machines.(*controltest.Machines).Answer = func(*state.Database, *state.Member, []any) (string, error) {
			<-time.After(confirmAfter)
			return "", context.DeadlineExceeded
		}
		began := time.Now()
		if o.Survey(t.Context()); time.Since(began) > 0 {
			t.Errorf("the survey took %s", time.Since(began))
		}
		if o.Unserved(t.Context(), o.Cluster.Load().State(), d) == "" {
			t.Error("the frozen database is available")
		}
	})
}

// TestSeparateElections checks that two brief failures do not add up to an outage.
func TestSeparateElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &state.Database{ID: 1, Status: state.Active}
		o, report := surveyed(t, d, 3)
		o.Survey(t.Context())
		<-time.After(forgetAfter / 2)
		healthy := &host.Figures{Info: map[string]string{"master_link_status": "up"}}
		defer time.AfterFunc(time.Second, func() { report(healthy) }).Stop()
		if why := o.Unserved(t.Context(), o.Cluster.Load().State(), d); why != "" {
			t.Error(why)
		}
	})
}

// slowMachines makes each survey take as long as it does while a machine drops all packets.
type slowMachines struct{ control.Machines }

func (m slowMachines) Look(ctx context.Context, figures bool) map[int]*host.Report {
	<-time.After(2*time.Second + dialTimeout)
	return m.Machines.Look(ctx, figures)
}

// TestSlowSurveysConfirmOutage interleaves the surveys of Unserved with those of another client,
// which reuse the last check. Unserved waits until a check is confirmed.
func TestSlowSurveysConfirmOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &state.Database{ID: 1, Status: state.Active}
		o, _ := surveyed(t, d, 3)
		o.Machines = slowMachines{o.Machines}
		for round := range 3 {
			c := o.get(t.Context(), true, func() bool { return false }).checks[d.ID]
			if <-c.done; c.confirmed != (round > 0) {
				t.Errorf("round %d: confirmed is %v", round, c.confirmed)
			}
			o.Survey(t.Context())
			<-time.After(cacheTTL)
		}
	})
}

// slowProbes makes the servers of databases with odd IDs reply a second later than the others.
type slowProbes struct{ control.Machines }

func (slowProbes) Command(_ context.Context, _ *state.State, d *state.Database, _ *state.Member, _ int64, _ [][]any) ([]string, error) {
	<-time.After(time.Duration(1+d.ID%2) * time.Second)
	return []string{`{"groups":[{"id":1,"slots":[{}],"leader":"a"}]}`}, nil
}

// TestManySlowDatabases checks that a request about all databases waits for one survey and one
// probe, although the checks end at different times.
func TestManySlowDatabases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m, in := clustertest.New(t, 3), &controltest.Machines{}, &atomic.Pointer[cluster.Cluster]{}
		in.Store(c.Cluster)
		c.Set(t, func(s *state.State) {
			for id := 1; id <= 20; id++ {
				s.Databases[id] = &state.Database{ID: id, Status: state.Active}
				s.AddMember(s.Databases[id], 1).Joined = true
			}
		})
		o := &Surveyor{Cluster: in, Machines: slowMachines{slowProbes{m}}}
		ctx, s, began := ForRequest(t.Context()), in.Load().State(), time.Now()
		for _, id := range s.DatabaseIDs() {
			if why := o.Unserved(ctx, s, s.Databases[id]); why != "" {
				t.Error(why)
			}
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the request took %s", took)
		}
	})
}

// TestRequestSeesElectionEnd checks that a request does not keep a survey that was inconclusive.
func TestRequestSeesElectionEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &state.Database{ID: 1, Status: state.Active}
		o, report := surveyed(t, d, 3)
		healthy := &host.Figures{Info: map[string]string{"master_link_status": "up"}}
		defer time.AfterFunc(time.Second, func() { report(healthy) }).Stop()
		ctx, cancel := context.WithTimeout(ForRequest(t.Context()), time.Minute)
		defer cancel()
		if why := o.Unserved(ctx, o.Cluster.Load().State(), d); why != "" {
			t.Error(why)
		}
	})
}
