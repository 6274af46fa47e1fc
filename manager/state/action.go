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

// State.Actions lists all long-running operations: changes to databases, removals of machines, and
// jobs (processes that run once). Only for a job is the action itself the desired state.
// NoteActions derives all other actions from the databases and machines. Features therefore need
// not maintain the list, and it corrects itself after changes by older managers that ignore it.

// Action is a long-running operation.
type Action struct {
	ID   string     `json:"id"`
	Kind ActionKind `json:"kind"`
	// Databases are the affected databases. Name is the name of the first, and outlives its
	// deletion. Machine is the machine that is being removed, runs the job or holds a recovery's
	// surviving member.
	Databases []int  `json:"databases,omitempty"`
	Name      string `json:"name,omitempty"`
	Machine   int    `json:"machine,omitempty"`

	Who    string       `json:"who,omitempty"` // the requester; "" for the manager itself
	Began  time.Time    `json:"began"`
	Ended  time.Time    `json:"ended,omitzero"`
	Status ActionStatus `json:"status"`
	// Text is the outcome, or the reason for a failure.
	Text string `json:"text,omitempty"`
	// Result is what the tool of a job has reported, including its warnings.
	Result report.Result `json:"result,omitzero"`
	// Members is the number of members on the machine when its removal began.
	Members int `json:"members,omitempty"`
	// Job is set if a separate process performs the action, rather than the managers.
	Job *Job `json:"job,omitempty"`
}

// ActionKind is the type of an action. Package actions defines the kinds of jobs.
type ActionKind string

// The kinds that NoteActions derives from the desired state.
const (
	CreateDatabase  ActionKind = "create-database"
	ChangeDatabase  ActionKind = "change-database"
	DivideDatabase  ActionKind = "divide-database" // resharding
	MoveDatabase    ActionKind = "move-database"
	UpgradeDatabase ActionKind = "upgrade-database"
	AdoptDatabase   ActionKind = "adopt-database"
	RecoverDatabase ActionKind = "recover-database"
	DeleteDatabase  ActionKind = "delete-database"
	RemoveMachine   ActionKind = "remove-node"
)

// ActionStatus tells whether an action is running, or how it ended.
type ActionStatus string

// The statuses.
const (
	ActionRunning   ActionStatus = "running"
	ActionCompleted ActionStatus = "completed"
	ActionFailed    ActionStatus = "failed"
	ActionCancelled ActionStatus = "cancelled"
)

// Job describes a process that runs once.
type Job struct {
	Settings map[string]string `json:"settings,omitempty"` // specific to the action's kind
	// Cancelled requests cancellation. The action ends when the process has exited.
	Cancelled bool `json:"cancelled,omitempty"`
}

// Limits on the actions that are kept after they have ended.
const (
	maxEndedActions = 100
	actionRetention = 7 * 24 * time.Hour
	maxText         = 1000 // bytes
)

// End records the outcome of an action.
func (a *Action) End(status ActionStatus, text string, now time.Time) {
	if len(text) > maxText {
		text = strings.ToValidUTF8(text[:maxText], "")
	}
	a.Status, a.Text, a.Ended = status, text, now.UTC().Truncate(time.Second)
	if a.Job != nil {
		a.Job.Settings = nil // they may contain passwords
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

// NewActionID returns a random ID, formatted like a UUID as in Redis Enterprise.
func NewActionID() string {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // which never fails
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// ActionIDs returns the IDs of all actions, ordered by start time.
func (s *State) ActionIDs() []string {
	return slices.SortedFunc(maps.Keys(s.Actions), func(a, b string) int {
		return cmp.Or(s.Actions[a].Began.Compare(s.Actions[b].Began), strings.Compare(a, b))
	})
}

// NoteActions begins and ends actions to reflect the change from was to s, which who requested.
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
	s.pruneActions(now)
}

// RemovalID returns the action ID for a machine's removal. Machine IDs are never reused.
func RemovalID(machine int) string { return fmt.Sprintf("node-%d-remove", machine) }

func (s *State) membersOn(machine int) (count int) {
	for _, d := range s.Databases {
		if d.ID != System && d.MemberOn(machine) != nil {
			count++
		}
	}
	return count
}

// noteDatabase ensures that a database with an operation in progress has a running action.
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
	// Deletion and recovery supersede an action that is still running.
	if a == nil || a.Status != ActionRunning || a.Kind != kind && (kind == DeleteDatabase || kind == RecoverDatabase) {
		a = s.Begin(Action{Kind: kind, Databases: []int{d.ID}, Who: who}, now)
		if d.Action = a.ID; kind == RecoverDatabase {
			a.Machine = d.Members[0].Machine // the surviving member's machine
		}
		return
	}
	if !slices.Contains(a.Databases, d.ID) { // several were moved by one request
		a.Databases = append(a.Databases, d.ID)
	}
}

// kindOf infers the operation in progress on a database that is not active.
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

// pruneActions deletes the ended actions that exceed maxEndedActions or actionRetention.
func (s *State) pruneActions(now time.Time) {
	ended := slices.DeleteFunc(s.ActionIDs(), func(id string) bool { return s.Actions[id].Status == ActionRunning })
	slices.SortStableFunc(ended, func(a, b string) int { return s.Actions[a].Ended.Compare(s.Actions[b].Ended) })
	for i, id := range ended {
		if i < len(ended)-maxEndedActions || now.Sub(s.Actions[id].Ended) > actionRetention {
			delete(s.Actions, id)
		}
	}
}
