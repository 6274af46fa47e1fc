package crdb

import (
	"crypto/rand"
	"slices"

	"github.com/quorate/quorate/manager/state"
)

// An Active-Active database accepts writes in several clusters, each of which has one instance of
// it. A request to create, change or delete the database therefore becomes a task: a stored list of
// steps across the clusters, which another manager can resume. This file plans those steps. Plans
// first check with the clusters, so that most errors are found before anything changes.

// step is an instruction to one instance, which is repeated until that reaches the requested state.
// instance.go describes the verbs.
type step struct {
	Do verb `json:"do"`
	At int  `json:"at"` // ID of the instance
	// Undo lists the rollback steps to run if the task fails at this step or a later one.
	Undo []step `json:"undo,omitempty"`
	// Decides marks the commit point. After this step, nothing is rolled back, and a failed step
	// does not stop the remaining ones.
	Decides bool `json:"decides,omitempty"`
	// NotesShared records from this step's report which key patterns all regions may write. Only
	// those are reopened later, because other keys may be locks that need a single primary region.
	NotesShared bool `json:"notes_shared,omitempty"`
}

// The operations of tasks.
const (
	opCreate = "create_crdb"
	opUpdate = "update_crdb"
	opFlush  = "flush_crdb"
	opDelete = "delete_crdb"
	opPurge  = "purge_instance"
)

func newTask(operation string, d description, own int) *task {
	return &task{ID: state.NewActionID(), GUID: d.GUID, Operation: operation, Status: queued, work: work{Wanted: &d, Own: own, Logins: map[int]*login{}}}
}

// each appends one step per instance.
func (t *task) each(do verb, ids ...int) {
	for _, id := range ids {
		t.Steps = append(t.Steps, step{Do: do, At: id})
	}
}

func idsOf(all []instance) (ids []int) {
	for _, in := range all {
		ids = append(ids, in.ID)
	}
	return ids
}

func (v *Service) planCreate(in *crdbObject) (*task, error) {
	if in.GUID == "" {
		in.GUID = state.NewActionID()
	}
	t := newTask(opCreate, description{GUID: in.GUID, Version: 1, Key: rand.Text(), Secret: rand.Text()}, 0)
	t.Wanted.Task = t.ID
	if err := v.edit(t, in); err != nil {
		return nil, err
	}
	ids, err := v.add(t, in.Instances)
	if err != nil {
		return nil, err
	}
	if len(ids) < 2 {
		return nil, invalid("instances: an Active-Active database needs at least two instances, each in a different cluster")
	}
	t.each(doAdmit, ids...)
	for _, id := range ids {
		t.Steps = append(t.Steps, step{Do: doCreate, At: id, Undo: []step{{Do: doDelete, At: id}}})
	}
	t.Shared = []string{"*"}
	t.each(doOpen, ids[0])
	t.each(doLook, ids...)
	return t, v.check(t.Wanted, &description{})
}

func (v *Service) planUpdate(r *record, m *modification) (*task, error) {
	t := newTask(opUpdate, r.description, r.Own)
	d := t.Wanted
	d.Instances = slices.Clone(d.Instances) // r keeps the previous configuration.
	d.Version, d.Task, t.Force = d.Version+1, t.ID, m.Force
	if err := v.edit(t, &m.CRDB); err != nil {
		return nil, err
	}
	for _, in := range m.CRDB.Instances {
		one := d.instance(in.ID)
		if one == nil {
			return nil, invalid("instances: no instance has the id %d; to add one, use add_instances with /updates", in.ID)
		}
		if err := v.editInstance(t, one, &in); err != nil {
			return nil, err
		}
	}
	for _, id := range m.Remove {
		if d.instance(id) == nil {
			return nil, &state.Problem{Code: "instance_not_found", Text: "remove_instances: the database has no instance with one of these ids", Missing: true}
		}
		t.Leaving = append(t.Leaving, *d.instance(id))
		d.Instances = slices.DeleteFunc(d.Instances, func(in instance) bool { return in.ID == id })
	}
	staying := idsOf(d.Instances)
	added, err := v.add(t, m.Add)
	switch {
	case err != nil:
		return nil, err
	case len(staying) == 0:
		return nil, invalid("remove_instances: cannot remove the last instance; delete the database instead")
	case len(added) > 0 && len(t.Leaving) > 0:
		return nil, invalid("add_instances and remove_instances must be sent in separate requests")
	case len(t.Leaving) > 0:
		t.planRemoval(staying, m.ForceRemove || m.Dotted)
	default:
		t.planChange(staying, added)
	}
	return t, v.check(d, &r.description)
}

// planChange distributes a new description to the existing instances and creates the added ones. Of
// two concurrent changes, the one that the first instance stores wins.
func (t *task) planChange(staying, added []int) {
	t.each(doTry, staying...)
	if len(added) > 0 && t.Wanted.LastID > len(t.Wanted.Instances) { // see admitted
		t.Steps[0].Undo = []step{{Do: doClose, At: t.Own}}
	}
	t.each(doAdmit, added...)
	for _, id := range added {
		t.Steps = append(t.Steps, step{Do: doCreate, At: id, Undo: []step{{Do: doDelete, At: id}}})
	}
	if len(added) > 0 {
		first := &t.Steps[len(t.Steps)-len(added)] // undone last, when no new instance can still join
		first.Undo = append(first.Undo, step{Do: doRemove, At: t.Own})
		t.each(doLook, added...)
	}
	t.Steps = append(t.Steps, step{Do: doStore, At: staying[0], Decides: true})
	t.each(doStore, staying[1:]...)
}

// planRemoval removes the instances in t.Leaving. A forced removal needs only one remaining
// instance, preferably the local one, and updates the others afterwards.
func (t *task) planRemoval(staying []int, force bool) {
	if i := slices.Index(staying, t.Own); i > 0 && force {
		staying[0], staying[i] = staying[i], staying[0]
	}
	first := staying[0]
	if force {
		t.each(doTry, first)
		t.Steps = append(t.Steps, step{Do: doRemove, At: first, Decides: true})
		t.each(doStore, staying...)
		return
	}
	t.each(doTry, staying...)
	t.each(doLook, idsOf(t.Leaving)...)
	t.Steps = append(t.Steps, step{Do: doLook, At: first, NotesShared: true}, step{Do: doGather, At: first, Undo: []step{{Do: doOpen, At: first}}}, step{Do: doRemove, At: first, Decides: true})
	t.each(doOpen, first)
	t.each(doStore, staying...)
	t.each(doDelete, idsOf(t.Leaving)...)
}

// planDelete deletes the local instance last, so that the request can be repeated after a failure.
func planDelete(r *record) *task {
	t := newTask(opDelete, r.description, r.Own)
	others := slices.DeleteFunc(idsOf(r.Instances), func(id int) bool { return id == r.Own })
	t.each(doTry, others...)
	t.each(doDelete, append(others, r.Own)...)
	return t
}

// planOwn returns a task with a single step on the local instance.
func planOwn(r *record, operation string, do verb) *task {
	t := newTask(operation, r.description, r.Own)
	t.each(do, r.Own)
	return t
}
