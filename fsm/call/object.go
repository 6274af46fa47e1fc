package call

import (
	"fmt"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file has typed key lookups for the handlers of objects. An object is a value of a type
// beyond Redis's six basic ones, such as a JSON document or a time series.

// FindObject is FindKind for an object of type t. It returns the zero T for a missing key.
func FindObject[T keyspace.Object](c *ReadCall, key []byte, t *keyspace.ObjectType) (T, bool) {
	return objectOf[T](c, c.Find(key), t)
}

// FinishUnlocked arranges for finish to complete a read on a clone of o, without the shard's lock.
// key names the value from which o stems. It returns false if the handler must reply at once: for a
// small value, and in a script, MULTI or log entry.
func FinishUnlocked[T keyspace.Object](c *ReadCall, key []byte, o T, finish func(*ReadCall, T)) bool {
	return c.InSteps(c.Peek(key), func(c *ReadCall, _ *keyspace.Frozen) Steps {
		clone := o.Clone().(T)
		return Steps{Gather: func(from int) int { return from + 1 }, Keep: func() {}, Finish: func() { finish(c, clone) }}
	})
}

// ModifyObject is ModifyKind for an object of type t. It returns the zero T for a missing key, which
// the handler can then create with Put and keyspace.NewObjectValue. It includes the check of
// WriteCall.Accepts.
func ModifyObject[T keyspace.Object](c *WriteCall, key []byte, t *keyspace.ObjectType) (o T, ok bool) {
	if !c.Accepts(t, key) {
		return o, false
	}
	return objectOf[T](&c.ReadCall, c.Modify(key), t)
}

// Accepts reports whether the database accepts writes of type t to a key. If not, it writes the error.
func (c *WriteCall) Accepts(t *keyspace.ObjectType, key []byte) bool {
	if !t.Merges && !c.Regions().WritesAlone(key) {
		c.Error(fmt.Sprintf("ERR values of type %s cannot be written in an active-active database, except by "+
			"their primary region: assign the key %.128q to this region with REGIONS HOME", t.Name, key))
		return false
	}
	return true
}

func objectOf[T keyspace.Object](c *ReadCall, e *keyspace.Entry, t *keyspace.ObjectType) (o T, ok bool) {
	switch {
	case e == nil:
		return o, true
	case e.ObjectType() != t:
		c.Error(ErrWrongType)
		return o, false
	}
	return e.Object().(T), true
}
