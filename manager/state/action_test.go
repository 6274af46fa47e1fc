package state

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// changed is a state to which changes are made as managers make them.
type changed struct {
	t   *testing.T
	s   *State
	now time.Time
}

func (c *changed) change(who string, edit func(*State)) {
	was := c.s
	c.s = was.Clone()
	edit(c.s)
	c.now = c.now.Add(time.Second)
	c.s.NoteActions(was, who, c.now)
}

// is compares the last action with what it should be.
func (c *changed) is(kind ActionKind, status ActionStatus, who, text string, databases ...int) *Action {
	c.t.Helper()
	ids := c.s.ActionIDs()
	if len(ids) == 0 {
		c.t.Fatal("there is none")
	}
	a := c.s.Actions[ids[len(ids)-1]]
	if a.Kind != kind || a.Status != status || a.Who != who || a.Text != text || !slices.Equal(a.Databases, databases) || a.Ended.IsZero() != (status == ActionRunning) {
		c.t.Errorf("%+v, want %s %s by %q: %q of %v", a, kind, status, who, text, databases)
	}
	return a
}

func newChanged(t *testing.T) *changed {
	c := &changed{t: t, s: New("id", "cluster.local", time.Unix(0, 0)), now: time.Unix(1000, 0)}
	for id := 1; id <= 3; id++ {
		c.s.Machines[id] = &Machine{ID: id}
	}
	for id := 1; id <= 2; id++ {
		c.s.Databases[id] = &Database{ID: id, Status: Active, Action: fmt.Sprint("before-", id), Wanted: Wanted{Name: fmt.Sprint("db-", id), Shards: 1}, Members: []*Member{{ID: id, Machine: id}}}
	}
	return c
}

// TestNoteActions: what is done to databases and machines is in the list, whoever has changed them.
func TestNoteActions(t *testing.T) {
	c := newChanged(t)
	c.change("", func(*State) {})
	if len(c.s.Actions) > 0 {
		t.Errorf("%v", c.s.Actions)
	}
	c.change("ann", func(s *State) {
		s.Databases[3] = &Database{ID: 3, Status: Pending, Action: "new", Wanted: Wanted{Name: "db-3"}}
	})
	if a := c.is(CreateDatabase, ActionRunning, "ann", "", 3); a.ID != "new" || a.Name != "db-3" {
		t.Errorf("%+v", a)
	}
	c.change("", func(s *State) { s.Databases[3].Reason = "it takes a while" })
	c.change("", func(s *State) { s.Databases[3].Status, s.Databases[3].Reason = Failed, "the port is taken" })
	c.is(CreateDatabase, ActionFailed, "ann", "the port is taken", 3)
	c.change("bob", func(s *State) { s.Databases[3].Status = Deleting })
	if a := c.is(DeleteDatabase, ActionRunning, "bob", "", 3); a.ID == "new" || c.s.Databases[3].Action != a.ID {
		t.Errorf("%+v of %+v", a, c.s.Databases[3])
	}
	c.change("", func(s *State) { delete(s.Databases, 3) })
	c.is(DeleteDatabase, ActionCompleted, "bob", "", 3)

	begin := func(d *Database, action string) { d.Action, d.Status = action, Changing }
	for kind, edit := range map[ActionKind]func(*Database){
		DivideDatabase:  func(d *Database) { d.Wanted.Shards++ },
		UpgradeDatabase: func(d *Database) { d.Release += "2" },
		ChangeDatabase:  func(d *Database) { d.Wanted.Size++ },
		MoveDatabase:    func(d *Database) { d.Lead = 2 },
		AdoptDatabase:   func(d *Database) { d.Adoption = &Adoption{} },
	} {
		c.change("ann", func(s *State) {
			begin(s.Databases[1], string(kind))
			edit(s.Databases[1])
		})
		c.is(kind, ActionRunning, "ann", "", 1)
		c.change("", func(s *State) {
			s.Databases[1].Status, s.Databases[1].Lead, s.Databases[1].Adoption = Active, 0, nil
		})
		c.is(kind, ActionCompleted, "ann", "", 1)
	}

	c.change("ann", func(s *State) { // one request for two
		for id := 1; id <= 2; id++ {
			begin(s.Databases[id], "both")
			s.Databases[id].Lead = 3
		}
	})
	c.change("", func(s *State) { s.Databases[1].Status = Active })
	c.is(MoveDatabase, ActionRunning, "ann", "", 1, 2)
	c.change("", func(s *State) { s.Databases[2].GoOnFrom(s.Databases[2].Members[0], c.now) })
	c.change("", func(s *State) { s.Databases[2].Status = Active })
	c.is(MoveDatabase, ActionCompleted, "ann", "", 1, 2)
	c.change("ann", func(s *State) { s.Databases[2].GoOnFrom(s.Databases[2].Members[0], c.now) })
	c.is(RecoverDatabase, ActionRunning, "ann", "", 2)
	c.change("", func(s *State) { s.Databases[2].Status, s.Databases[2].Loss.Text = Active, "nothing is lost" })
	c.is(RecoverDatabase, ActionCompleted, "ann", "nothing is lost", 2)

	c.change("ann", func(s *State) { s.Machines[2].Leaving = true })
	if a := c.is(RemoveMachine, ActionRunning, "ann", ""); a.ID != "node-2-remove" || a.Machine != 2 || a.Members != 1 {
		t.Errorf("%+v", a)
	}
	c.change("bob", func(s *State) {
		s.Begin(Action{Kind: "backup", Machine: 2, Who: "bob", Job: &Job{}}, c.now.Add(time.Second))
	})
	c.is("backup", ActionRunning, "bob", "")
	c.change("", func(s *State) { delete(s.Machines, 2) })
	c.is("backup", ActionFailed, "bob", "node 2 left the cluster")
	if a := c.s.Actions["node-2-remove"]; a.Status != ActionCompleted {
		t.Errorf("%+v", a)
	}
}

// TestActionsOfOthers: managers that don't know the list begin and end things without it, and it is right after the next change.
func TestActionsOfOthers(t *testing.T) {
	c := newChanged(t)
	c.s.Databases[1].Action, c.s.Databases[1].Status = "theirs", Changing
	c.change("", func(*State) {})
	c.is(ChangeDatabase, ActionRunning, "", "", 1)
	c.s.Databases[1].Status = Active
	c.change("", func(*State) {})
	c.is(ChangeDatabase, ActionCompleted, "", "", 1)
	c.change("ann", func(s *State) { s.Databases[1].Action, s.Databases[1].Status = "ours", Changing })
	c.s.Databases[1].Action, c.s.Databases[1].Status = "next", Changing
	c.change("", func(*State) {})
	if a := c.s.Actions["ours"]; a.Status != ActionCancelled || c.s.Actions["next"].Status != ActionRunning {
		t.Errorf("%+v, %+v", a, c.s.Actions["next"])
	}
}

// TestActionsAreForgotten: what runs stays, and of what has ended the last ones, for a while.
func TestActionsAreForgotten(t *testing.T) {
	c := newChanged(t)
	c.change("", func(s *State) {
		s.Begin(Action{ID: "runs", Kind: "backup", Machine: 1, Job: &Job{}}, c.now)
		for i := range 3 * maxEndedActions {
			at := c.now.Add(time.Duration(i) * time.Second)
			s.Begin(Action{ID: fmt.Sprint(i), Kind: "backup", Machine: 1, Job: &Job{}}, at).End(ActionCompleted, "", at)
		}
	})
	if len(c.s.Actions) != maxEndedActions+1 || c.s.Actions["runs"] == nil || c.s.Actions[fmt.Sprint(3*maxEndedActions-1)] == nil {
		t.Errorf("%d are left: %v", len(c.s.Actions), c.s.ActionIDs())
	}
	c.now = c.now.Add(actionRetention + time.Hour)
	if c.change("", func(*State) {}); len(c.s.Actions) != 1 {
		t.Errorf("%v are left", c.s.ActionIDs())
	}
}
