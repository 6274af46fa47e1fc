package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/control/controltest"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// server answers as a database would whose members are all there at once.
type server struct {
	c *clustertest.Cluster

	mu      sync.Mutex
	removed map[int]bool   // members
	drained map[int]string // their states
	witness map[int]bool
}

func (v *server) answer(d *state.Database, member *state.Member, command []any) (string, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	words := strings.Fields(fmt.Sprint(command...))
	for i, word := range command {
		words = append(words[:i], fmt.Sprint(word))
	}
	switch line := strings.Join(words, " "); {
	case line == "CLUSTER STATE":
		return v.layout(d), nil
	case line == "INFO memory":
		return "used_memory:1000\r\n", nil
	case strings.Contains(line, "quorate-witness"):
		v.witness[member.ID] = strings.Contains(line, "quorate-witness yes")
	case strings.HasPrefix(line, "CLUSTER DRAIN"):
		var id int
		if _, err := fmt.Sscanf(words[2], "node-%d", &id); err != nil {
			return "", err
		}
		v.drained[id], v.removed[id] = "drained", len(words) > 3
	}
	return "OK", nil
}

// layout returns what CLUSTER STATE says.
func (v *server) layout(d *state.Database) string {
	s, l := v.c.State(), shards.Layout{Mode: "plain", Complete: "yes"}
	var members []shards.Replica
	for _, m := range s.Databases[d.ID].Members {
		if v.removed[m.ID] {
			continue
		}
		at := v.drained[m.ID]
		if at == "" {
			at = "member"
		}
		node, role := fmt.Sprintf("node-%d", m.ID), "replica"
		if v.witness[m.ID] {
			role = "witness"
		} else if len(l.Nodes) == 0 {
			role = "master"
		}
		l.Nodes = append(l.Nodes, shards.Node{ID: node, Address: s.HostOf(d, m), Up: true, State: at, Role: role})
		members = append(members, shards.Replica{Node: node, Voter: true, Up: true})
	}
	text, err := json.Marshal(map[string]any{"mode": l.Mode, "complete": l.Complete, "nodes": l.Nodes, "groups": []any{map[string]any{
		"id": 1, "slots": []any{map[string]int{"first": 0, "last": 16383}}, "leader": l.Nodes[0].ID, "preferred": l.Nodes[0].ID, "bytes": 1000, "members": members}}})
	if err != nil {
		panic(err)
	}
	return string(text)
}

// limited are databases whose users may do what they may.
type limited struct{}

func (limited) Default(*state.Wanted) []string { return []string{"on"} }
func (limited) Limited(*state.Database) bool   { return true }
func (limited) Limit(context.Context, *state.State, *state.Database, *state.Member) error {
	return errors.New("that isn't needed")
}

// settled has the leading manager of a cluster with four machines work at a new database on three of them until it is active.
func settled(t *testing.T) (*clustertest.Cluster, *controltest.Machines) {
	c := clustertest.New(t, 4)
	v, m := &server{c: c, removed: map[int]bool{}, drained: map[int]string{}, witness: map[int]bool{}}, &controltest.Machines{}
	m.Answer = v.answer
	c.Set(t, func(s *state.State) {
		d := &state.Database{ID: 1, Status: state.Pending, Created: time.Now(), Wanted: state.Wanted{Name: "db", Port: 12000, Shards: 1, Replicated: true}}
		s.Databases[1] = d
		for id := 1; id <= 3; id++ {
			s.AddMember(d, id)
		}
	})
	b := &Databases{Cluster: c, Machines: m, Users: limited{}, Log: hclog.NewNullLogger(), Recover: func(context.Context, *state.Database) (bool, error) { return false, nil }}
	lead(t, c, b.Task(), ForgetMachines(c))
	time.Sleep(10 * time.Second)
	return c, m
}

// on returns the machines that have a member of the database 1.
func on(s *state.State) (all []int) {
	for _, m := range s.Databases[1].Members {
		all = append(all, m.Machine)
	}
	slices.Sort(all)
	return all
}

// TestNewDatabase: a database is active when its members have met.
func TestNewDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := settled(t)
		d := c.State().Databases[1]
		if d.Status != state.Active || slices.ContainsFunc(d.Members, func(m *state.Member) bool { return !m.Joined }) {
			t.Errorf("it is %s: %s", d.Status, d.Reason)
		}
		if want := []string{"cluster_master_changed", "bdb_ready"}; !slices.Equal(c.Happened(t), want) {
			t.Errorf("%v, want %v", c.Happened(t), want)
		}
	})
}

// TestMachineStaysAway: another machine gets the member of one that stays away, and the others go on without the old one.
func TestMachineStaysAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := settled(t)
		m.SetAway(2, time.Minute)
		time.Sleep(10 * time.Second)
		if got := on(c.State()); !slices.Equal(got, []int{1, 2, 3}) {
			t.Errorf("after a minute it is on %v", got)
		}
		m.SetAway(2, time.Hour)
		time.Sleep(10 * time.Second)
		if got := on(c.State()); !slices.Equal(got, []int{1, 3, 4}) || c.State().Databases[1].Status != state.Active {
			t.Errorf("after an hour it is on %v: %s", got, c.State().Databases[1].Reason)
		}
		if did := m.Did(); len(did) != 1 || !strings.Contains(did[0], " REMOVE") {
			t.Errorf("%q", did)
		}
	})
}

// TestMachineLeaves: a machine that is to leave first gives its data to another one, then its member of the system database, and is forgotten.
func TestMachineLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := settled(t)
		c.Set(t, func(s *state.State) { s.Machines[2].Leaving = true })
		time.Sleep(time.Minute)
		s := c.State()
		if got := on(s); !slices.Equal(got, []int{1, 3, 4}) || s.Machines[2] != nil || s.Databases[state.System].MemberOn(2) != nil {
			t.Errorf("the database is on %v, and the cluster has machines %v", got, s.MachineIDs())
		}
		if did := m.Did(); len(did) < 4 || !strings.HasPrefix(did[0], "database-1-") || strings.Contains(did[0], "REMOVE") {
			t.Errorf("%q", did) // first it gives its data away
		}
	})
}

// TestFailedToBegin checks that a new database fails, with the reason, if its server cannot start. A
// server that was killed may work after its restart, so it gets more time.
func TestFailedToBegin(t *testing.T) {
	for problem, early := range map[string]state.Status{"no space left": state.Failed, "signal: killed: last line": state.Pending} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 1)
			m := &controltest.Machines{}
			m.SetReport(&host.Report{Machine: 1, Servers: []servers.Status{{Name: "database-1-2", Problem: problem}}})
			c.Set(t, func(s *state.State) {
				d := &state.Database{ID: 1, Status: state.Pending, Created: time.Now(), Wanted: state.Wanted{Name: "db", Shards: 1}}
				s.Databases[1] = d
				s.AddMember(d, 1)
			})
			b := &Databases{Cluster: c, Machines: m, Users: limited{}, Log: hclog.NewNullLogger(), Recover: func(context.Context, *state.Database) (bool, error) { return false, nil }}
			lead(t, c, b.Task())
			time.Sleep(10 * time.Second)
			if d := c.State().Databases[1]; d.Status != early {
				t.Errorf("after %q, it is %s, want %s", problem, d.Status, early)
			}
			time.Sleep(createTimeout)
			if d := c.State().Databases[1]; d.Status != state.Failed || !strings.Contains(d.Reason, "node 1: "+problem) {
				t.Errorf("it is %s: %s", d.Status, d.Reason)
			}
		})
	}
}

// TestSystemWaitsForItsTurn: a machine that leaves gives up its databases first. Until then there is nothing to do for the system database, and
// nothing to write down.
func TestSystemWaitsForItsTurn(t *testing.T) {
	s := clustertest.New(t, 3).State().Clone()
	s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Members: []*state.Member{{ID: 10, Machine: 2, Joined: true}}}
	s.Machines[2].Leaving = true
	b := &Databases{Machines: &controltest.Machines{}, Users: limited{}}
	if b.due(s, state.System) {
		t.Error("it is due")
	}
	if !b.due(s, 1) {
		t.Error("the database isn't due")
	}
	s.Databases[state.System].Members[1].Leaving = true
	if !b.due(s, state.System) {
		t.Error("it isn't due when it is its turn")
	}
}

// TestAskedFirst: a member that was removed, and hasn't heard of it, isn't asked how the database is as long as another one answers.
func TestAskedFirst(t *testing.T) {
	d := &state.Database{Members: []*state.Member{{Machine: 1, Leaving: true}, {Machine: 2}, {Machine: 3}}}
	var got []int
	for _, member := range d.AskedFirst() {
		got = append(got, member.Machine)
	}
	if !slices.Equal(got, []int{2, 3, 1}) || d.Members[0].Machine != 1 {
		t.Errorf("%v", got)
	}
}

// take has a task do what is due, once.
func take(t *testing.T, c *clustertest.Cluster, task Task) (done int) {
	for _, id := range task.objects(c.State()) {
		if task.Due(c.State(), id) {
			done++
			if err := task.Step(t.Context(), c.State(), id); err != nil {
				t.Error(err)
			}
		}
	}
	return done
}

// TestSmallTasks: each does something once when it is due, and says what.
func TestSmallTasks(t *testing.T) {
	c, m := clustertest.New(t, 3), &controltest.Machines{}
	moved := map[int]string{}
	for _, one := range []struct {
		task    Task
		prepare func()
		want    string
	}{
		{NoteAbsent(c, m), func() { m.SetAway(2, time.Minute) }, "node_failed"},
		{NoteAbsent(c, m), func() { m.SetAway(2, 0) }, "node_returned"},
		{RaiseFormat(c, m), func() { c.Set(t, func(s *state.State) { s.Format = state.FirstFormat }) }, "cluster_updated"},
		{StoreAddresses(c, func() map[int]string { return moved }), func() { moved[3] = "10.0.0.3" }, "node_address_changed"},
		{UpgradeSystem(c, m), func() {
			for id := 1; id <= 3; id++ {
				m.SetReport(&host.Report{Machine: id, Newest: "2"})
			}
		}, "cluster_upgrade_started"},
	} {
		t.Run(one.want, func(t *testing.T) {
			before := len(c.Happened(t))
			if take(t, c, one.task) != 0 {
				t.Fatal("it is due before anything has happened")
			}
			one.prepare()
			take(t, c, one.task)
			clear(moved)
			take(t, c, one.task)
			if got := c.Happened(t)[before:]; !slices.Equal(got, []string{one.want}) {
				t.Errorf("%v", got)
			}
		})
	}
	if s := c.State(); s.Machines[3].Address != "10.0.0.3" || s.Format != state.Format || s.Databases[state.System].Release != "2" {
		t.Errorf("%+v", s)
	}
}

// TestFormatWaits: the state keeps its format as long as a machine has an earlier manager, or is away.
func TestFormatWaits(t *testing.T) {
	c, m := clustertest.New(t, 2), &controltest.Machines{}
	c.Set(t, func(s *state.State) { s.Format = state.FirstFormat })
	m.SetAway(2, time.Minute)
	if take(t, c, RaiseFormat(c, m)) != 0 {
		t.Error("a machine is away that may have an earlier manager")
	}
	m.SetAway(2, 0)
	m.SetReport(&host.Report{Machine: 2}) // it doesn't say what it knows
	if take(t, c, RaiseFormat(c, m)) != 0 {
		t.Error("a machine has an earlier manager")
	}
}

// TestSurplusPrefersUnreachable checks which member leaves first when replication is turned off.
func TestSurplusPrefersUnreachable(t *testing.T) {
	for _, c := range []struct{ members, witness, down, want int }{
		{3, 0, 0, 2}, {3, 0, 1, 1}, {3, 0, 3, 3}, {3, 3, 0, 3}, {3, 3, 1, 1},
		{2, 2, 1, 2}, // The only full replica stays.
	} {
		d, m := &state.Database{ID: 1}, &controltest.Machines{}
		for id := 1; id <= c.members; id++ {
			d.Members = append(d.Members, &state.Member{ID: id, Machine: id, Witness: id == c.witness})
		}
		m.SetAway(c.down, time.Minute)
		if got := (&Databases{Machines: m}).surplus(d); got.ID != c.want {
			t.Errorf("%+v: member %d leaves", c, got.ID)
		}
	}
}

// TestProcessLimitFollowsEviction shrinks a cache to 100 MiB, whose process limit is 712 MiB.
func TestProcessLimitFollowsEviction(t *testing.T) {
	for used, lowered := range map[int64]bool{200 << 20: true, 4 << 30: false} {
		c, limit := clustertest.New(t, 1), ""
		m := &controltest.Machines{Answer: func(_ *state.Database, _ *state.Member, command []any) (string, error) {
			if i := slices.Index(command, any("quorate-memory-limit")); i > 0 {
				limit = command[i+1].(string)
			}
			return fmt.Sprintf("# Memory\r\nused_memory:%d\r\nprocess_memory_limit:%d\r\n", used, int64(9<<30)), nil
		}}
		c.Set(t, func(s *state.State) {
			s.Databases[1] = &state.Database{ID: 1, Release: "0.9.0", Wanted: state.Wanted{Size: 100 << 20, Eviction: "allkeys-lru"}}
			s.AddMember(s.Databases[1], 1)
			s.Leader = c.Machine()
		})
		b, d := &Databases{Cluster: c, Machines: m, Users: limited{}, Log: hclog.NewNullLogger()}, c.State().Databases[1]
		if err := b.apply(t.Context(), c.State(), d, d.Members[0]); err != nil || (limit == fmt.Sprint(712<<20)) != lowered {
			t.Errorf("with %d bytes of data, the limit is set to %q: %v", used, limit, err)
		}
	}
}
