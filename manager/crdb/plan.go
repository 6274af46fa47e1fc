package crdb

import (
	"crypto/rand"
	"slices"

	"github.com/quorate/quorate/manager/state"
)

// A request becomes a list of steps. All clusters are asked first, so that most of what is wrong changes nothing.

// step is one order, which is repeated until its instance is as it says.
type step struct {
	Do verb `json:"do"`
	At int  `json:"at"` // ID of the instance
	// Undo is what is done if the task fails at this step or a later one.
	Undo []step `json:"undo,omitempty"`
	// Decides: when it is done nothing is undone any more, and after a step that fails the others are taken.
	Decides bool `json:"decides,omitempty"`
	// NotesShared: its report says which keys all regions write. No others are opened again: they may be locks.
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

// each adds a step for each of some instances.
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
	return t, v.check(t.Wanted)
}

func (v *Service) planUpdate(r *record, m *modification) (*task, error) {
	t := newTask(opUpdate, r.description, r.Own)
	d := t.Wanted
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
	return t, v.check(d)
}

// planChange brings a description to the instances that stay, and to new ones. Of two changes at the same time that one counts which the first has stored.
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
		first := &t.Steps[len(t.Steps)-len(added)] // so it is undone last, when none can join any more
		first.Undo = append(first.Undo, step{Do: doRemove, At: t.Own})
		t.each(doLook, added...)
	}
	t.Steps = append(t.Steps, step{Do: doStore, At: staying[0], Decides: true})
	t.each(doStore, staying[1:]...)
}

// planRemoval goes on without some instances. By force it needs only one that stays, and asks the others when that has the description.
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

// planDelete has this cluster's instance be the last: as long as that is there the request can be repeated.
func planDelete(r *record) *task {
	t := newTask(opDelete, r.description, r.Own)
	others := slices.DeleteFunc(idsOf(r.Instances), func(id int) bool { return id == r.Own })
	t.each(doTry, others...)
	t.each(doDelete, append(others, r.Own)...)
	return t
}

// planOwn is a task of one step in this cluster.
func planOwn(r *record, operation string, do verb) *task {
	t := newTask(operation, r.description, r.Own)
	t.each(do, r.Own)
	return t
}
