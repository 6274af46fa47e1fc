package luavm

// This file numbers the mutable objects of a Lua interpreter, such as tables and upvalues. The IDs
// reveal whether a run of a script has changed an object that outlives it. The interpreter is then
// not reused, because later scripts would see state that a restarted replica does not have.

// heap is the part of a State that its objects use: the budget, memory and IDs.
type heap struct {
	budget
	parts *tableParts
	owner raiser

	nextID   uint32
	firstID  uint32 // objects with a lower ID were created before this run
	modified bool

	hidesValues bool  // see KeepGarbage
	mark        uint8 // of the objects that the last walk has reached
}

// raiser raises errors at the current position of the script.
type raiser interface {
	Abort(reason error)
	fail(message string)
}

// NewID returns the ID for a new object that has mutable state.
func (h *heap) NewID() uint32 {
	if h.nextID++; h.nextID == 0 {
		h.nextID = h.firstID + 1 // IDs need not be unique
	}
	return h.nextID
}

// Modify records that the object with the given ID is being changed.
func (h *heap) Modify(id uint32) {
	if id < h.firstID {
		h.modified = true
	}
}
