package state

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/report"
)

// Whatever takes a while in a cluster is in one list: a database that is created, changed, moved or deleted, a machine that leaves, a process that
// runs once. Only of such a process the list says what is wanted. All else is wanted by the objects themselves, and NoteActions derives from them what
// has begun and ended. So no feature has to keep the list, none can forget it, and it is right again after changes by managers that don't know it.

// Action is something that takes a while.
type Action struct {
	ID   string     `json:"id"`
	Kind ActionKind `json:"kind"`
	// Databases are those that it is about, and Name is the first one's, which may be gone. Machine is the one that leaves,
	// or that a process runs on.
	Databases []int  `json:"databases,omitempty"`
	Name      string `json:"name,omitempty"`
	Machine   int    `json:"machine,omitempty"`

	Who    string       `json:"who,omitempty"` // has begun it; "": the manager itself
	Began  time.Time    `json:"began"`
	Ended  time.Time    `json:"ended,omitzero"`
	Status ActionStatus `json:"status"`
	// Text is what has come of it, or why it has failed.
	Text string `json:"text,omitempty"`
	// Result is what the tool of a job has reported, including its warnings.
	Result report.Result `json:"result,omitzero"`
	// Members is how many a machine had when it began to leave.
	Members int `json:"members,omitempty"`
	// Job is the process that does it; nil: the managers do it.
	Job *Job `json:"job,omitempty"`
}

// ActionKind is what is done. Those of jobs are in package actions.
type ActionKind string

// The kinds that follow from what is wanted.
const (
	CreateDatabase  ActionKind = "create-database"
	ChangeDatabase  ActionKind = "change-database"
	DivideDatabase  ActionKind = "divide-database" // into another number of shards
	MoveDatabase    ActionKind = "move-database"
	UpgradeDatabase ActionKind = "upgrade-database"
	AdoptDatabase   ActionKind = "adopt-database"
	RecoverDatabase ActionKind = "recover-database"
	DeleteDatabase  ActionKind = "delete-database"
	RemoveMachine   ActionKind = "remove-node"
)

// ActionStatus is how far an action is.
type ActionStatus string

// The statuses.
const (
	ActionRunning   ActionStatus = "running"
	ActionCompleted ActionStatus = "completed"
	ActionFailed    ActionStatus = "failed"
	ActionCancelled ActionStatus = "cancelled"
)

// Job is what a process is to do that runs once.
type Job struct {
	Settings map[string]string `json:"settings,omitempty"` // which its kind knows
	// Cancelled: somebody has called it off. It ends when its process has.
	Cancelled bool `json:"cancelled,omitempty"`
}

// How many actions are kept that have ended, and for how long.
const (
	endedActions = 100
	endedFor     = 7 * 24 * time.Hour
	maxText      = 1000 // bytes
)

// End says what has come of an action.
func (a *Action) End(status ActionStatus, text string, now time.Time) {
	if len(text) > maxText {
		text = strings.ToValidUTF8(text[:maxText], "")
	}
	a.Status, a.Text, a.Ended = status, text, now.UTC().Truncate(time.Second)
	if a.Job != nil {
		a.Job.Settings = nil // which may have passwords, and nobody needs them any more
	}
}

// Begin adds an action to the list.
func (s *State) Begin(a Action, now time.Time) *Action {
	a.ID = cmp.Or(a.ID, NewActionID())
	a.Began, a.Status = now.UTC().Truncate(time.Second), ActionRunning
	if len(a.Databases) > 0 && s.Databases[a.Databases[0]] != nil {
		a.Name = s.Databases[a.Databases[0]].Wanted.Name
	}
	if s.Actions == nil {
		s.Actions = map[string]*Action{}
	}
	s.Actions[a.ID] = &a
	return &a
}

// NewActionID returns a number that nobody else draws, as Redis Enterprise writes it.
func NewActionID() string {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // which never fails
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// ActionIDs returns the actions in the order in which they have begun.
func (s *State) ActionIDs() []string {
	return slices.SortedFunc(maps.Keys(s.Actions), func(a, b string) int {
		return cmp.Or(s.Actions[a].Began.Compare(s.Actions[b].Began), strings.Compare(a, b))
	})
}

// NoteActions brings the list up to date with a change that who has made to another state.
func (s *State) NoteActions(was *State, who string, now time.Time) {
	for _, id := range s.DatabaseIDs() {
		s.noteDatabase(was.Databases[id], s.Databases[id], who, now)
	}
	for _, id := range s.MachineIDs() {
		if name := RemovalID(id); s.Machines[id].Leaving && (s.Actions[name] == nil || s.Actions[name].Status != ActionRunning) {
			s.Begin(Action{ID: name, Kind: RemoveMachine, Machine: id, Who: who, Members: s.membersOn(id)}, now)
		}
	}
	for _, a := range s.Actions {
		if a.Status == ActionRunning {
			s.noteEnd(a, now)
		}
	}
	s.forgetActions(now)
}

// RemovalID identifies the removal of a machine, whose number no other one gets.
func RemovalID(machine int) string { return fmt.Sprintf("node-%d-remove", machine) }

func (s *State) membersOn(machine int) (count int) {
	for _, d := range s.Databases {
		if d.ID != System && d.MemberOn(machine) != nil {
			count++
		}
	}
	return count
}

// noteDatabase adds what has begun to be done to a database.
func (s *State) noteDatabase(was, d *Database, who string, now time.Time) {
	if d.Status == Active || d.Status == Failed {
		return
	}
	kind := kindOf(was, d)
	a := s.Actions[d.Action]
	if a == nil && d.Action != "" && kind != DeleteDatabase && kind != RecoverDatabase {
		s.Begin(Action{ID: d.Action, Kind: kind, Databases: []int{d.ID}, Who: who}, now)
		return
	}
	// These two come over a database that may have another action.
	if a == nil || a.Status != ActionRunning || a.Kind != kind && (kind == DeleteDatabase || kind == RecoverDatabase) {
		a = s.Begin(Action{Kind: kind, Databases: []int{d.ID}, Who: who}, now)
		if d.Action = a.ID; kind == RecoverDatabase {
			a.Machine = d.Members[0].Machine // from whose member it goes on
		}
		return
	}
	if !slices.Contains(a.Databases, d.ID) { // several were moved by one request
		a.Databases = append(a.Databases, d.ID)
	}
}

// kindOf says what is done to a database that isn't active.
func kindOf(was, d *Database) ActionKind {
	switch {
	case d.Status == Deleting:
		return DeleteDatabase
	case d.Status == Recovering:
		return RecoverDatabase
	case d.Adoption != nil:
		return AdoptDatabase
	case d.Status == Pending:
		return CreateDatabase
	case was == nil:
		return ChangeDatabase
	case was.Release != d.Release:
		return UpgradeDatabase
	case was.Wanted.Shards != d.Wanted.Shards:
		return DivideDatabase
	case d.Lead != 0, len(was.Members) < len(d.Members) && was.Wanted.Replicated == d.Wanted.Replicated:
		return MoveDatabase
	}
	return ChangeDatabase
}

// noteEnd ends an action if nothing is left to do.
func (s *State) noteEnd(a *Action, now time.Time) {
	switch {
	case a.Job != nil:
		if s.Machines[a.Machine] == nil {
			a.End(ActionFailed, fmt.Sprintf("node %d left the cluster", a.Machine), now)
		}
	case a.Kind == RemoveMachine:
		if at := s.Machines[a.Machine]; at == nil {
			a.End(ActionCompleted, "", now)
		} else if !at.Leaving {
			a.End(ActionCancelled, "", now)
		}
	default:
		status, text := ActionCompleted, ""
		for _, id := range a.Databases {
			d := s.Databases[id]
			switch {
			case d == nil && a.Kind != DeleteDatabase:
				status, text = ActionCancelled, "the database was deleted"
			case d == nil:
			case d.Action != a.ID:
				status, text = ActionCancelled, "superseded by a later request"
			case d.Status == Failed:
				status, text = ActionFailed, d.Reason
			case d.Status != Active:
				return
			case a.Kind == RecoverDatabase && d.Loss != nil:
				text = d.Loss.Text
			}
		}
		a.End(status, text, now)
	}
}

// forgetActions keeps the list short: what has ended stays for a while.
func (s *State) forgetActions(now time.Time) {
	ended := slices.DeleteFunc(s.ActionIDs(), func(id string) bool { return s.Actions[id].Status == ActionRunning })
	slices.SortStableFunc(ended, func(a, b string) int { return s.Actions[a].Ended.Compare(s.Actions[b].Ended) })
	for i, id := range ended {
		if i < len(ended)-endedActions || now.Sub(s.Actions[id].Ended) > endedFor {
			delete(s.Actions, id)
		}
	}
}
