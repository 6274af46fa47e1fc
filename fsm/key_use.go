package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file determines, before an operation (a command or transaction) runs, which keys it may read
// or write. A cross-shard transaction needs this to lock its keys, and to transfer only the values
// that it reads. The primary needs it to decide which transactions can share a log entry without
// changing each other's watched keys (WriteSet).

// Use describes how an operation uses a key.
type Use struct {
	Writes bool // It may change the key.
	quiet  bool // It leaves the key's access time and frequency unchanged.
	value  valueUse
}

// valueUse describes how an operation uses the previous value of a key.
type valueUse uint8

const (
	seesValue     valueUse = iota // It may read the value.
	ignoresValue                  // It may delete or replace it, or checks only existence or TTL.
	replacesValue                 // It certainly deletes or replaces it, without reading it.
)

// Uses calls visit for each key that the operation names or watches, possibly more than once. The
// result tells whether the operation also reaches other keys.
func (o *Op) Uses(visit func(db int, key []byte, use Use)) (r Reach) {
	if o.Watch != nil {
		for k := range o.Watch.keys {
			visit(k.db, []byte(k.key), Use{quiet: true, value: ignoresValue})
		}
	}
	for i := range o.Also {
		k := &o.Also[i]
		visit(k.DB, k.Key, Use{Writes: k.Writes})
	}
	for i := range o.Tx {
		r = max(r, o.Tx[i].Uses(visit))
	}
	if o.Cmd == nil {
		return r
	}
	if carried, ok := o.Wrapped(); ok {
		for i := range carried {
			// ONCE or FENCE may skip its commands, so they are not certain to replace a value.
			r = max(r, carried[i].commandUses(ignoresValue, visit))
		}
		if name := onceName(o.Args); name != nil && o.Cmd.Name == "ONCE" {
			visit(keyspace.Aside, name, Use{Writes: true, quiet: true})
		}
		return r
	}
	return max(r, o.commandUses(replacesValue, visit))
}

// commandUses is Uses for a single command. It reports no valueUse above most.
func (o *Op) commandUses(most valueUse, visit func(db int, key []byte, use Use)) (r Reach) {
	if o.Cmd.Reach != NamedKeys {
		return o.Cmd.Reach
	}
	if o.looksUp() {
		r = SeesAll
	}
	var buf [16]command.KeyUse
	uses, ok := o.Cmd.AppendKeyUses(buf[:0], o.Args)
	if len(uses) == 0 && len(o.Cmd.Keys) > 0 && o.Cmd.ACL&command.Scripting != 0 {
		r = SeesAll // The script may use any key.
	}
	if !ok && o.Cmd.Extract == nil {
		return r // The handler will report the invalid arguments.
	}
	other := -1
	if o.Cmd.TargetDB != nil {
		other = o.Cmd.TargetDB(o.Args)
	}
	changes := o.Cmd.Write != nil && !o.Cmd.KeepsKeys || o.Cmd.Logged != nil
	for i, u := range uses {
		db := o.DB
		if other >= 0 && i == 1 { // The destination of COPY.
			db = other
		}
		writes := changes && (u.Flags&command.KeyRO == 0 || o.Cmd.ChangesReadKeys)
		visit(db, o.Args[u.Index], Use{writes, o.quiet(), min(o.valueUse(u.Flags), most)})
	}
	if o.Cmd.Metadata != nil {
		visit(keyspace.Aside, o.Cmd.Metadata(o.DB, o.Args), Use{quiet: true})
	}
	if other >= 0 && len(uses) == 1 { // The key keeps its name, as with MOVE.
		visit(other, o.Args[1], Use{Writes: true, value: ignoresValue})
	}
	return r
}

// quiet reports whether the command leaves the access time and frequency of its keys unchanged.
func (o *Op) quiet() bool {
	if o.Cmd.Touch != call.UsuallyTouches {
		return o.Cmd.Touch == call.NeverTouches
	}
	return o.NoTouch || o.Cmd.Bound && o.Cmd.ACL&command.Scripting == 0
}

// valueUse returns how the command uses the previous value of a key with the given flags.
func (o *Op) valueUse(flags command.KeyFlags) valueUse {
	switch {
	case o.Cmd.Overwrites != nil && o.Cmd.Overwrites(o.Args):
		return replacesValue
	case o.Cmd.IgnoresValues, flags&(command.KeyOW|command.KeyRM) != 0 && flags&command.KeyAccess == 0:
		return ignoresValue
	}
	return seesValue
}

// looksUp reports whether the command may read keys that it derives from a pattern.
func (o *Op) looksUp() bool { return o.Cmd.ByPattern != nil && o.Cmd.ByPattern(o.Args) }

// WriteSet is the set of keys that some batches may change. The zero value is empty.
type WriteSet struct {
	keys map[watchedKey]bool
	all  bool
}

// Add adds the keys that u may change. Those are all keys if it may change one that it does not
// name, as a script may, or TS.ADD with the destination of a compaction rule (mayChangeLinks).
func (s *WriteSet) Add(u *Unit) {
	s.AddDeclared(u)
	for i := range u.Ops {
		s.all = s.all || u.Ops[i].Reaches() || u.Ops[i].has(mayChangeLinks)
	}
}

// AddDeclared is like Add, but ignores the keys that scripts do not declare.
func (s *WriteSet) AddDeclared(u *Unit) {
	if s.keys == nil {
		s.keys = map[watchedKey]bool{}
	}
	for i := range u.Ops {
		reach := u.Ops[i].Uses(func(db int, key []byte, use Use) {
			if use.Writes {
				s.keys[watchedKey{db, string(key)}] = true
			}
		})
		s.all = s.all || reach == ChangesAll
	}
}

// MayBreak reports whether the writes may change a key of w. That includes indirect changes: a key
// is deleted with the lease to which it is attached, and any write may append to the stream of a
// change capture.
func (s *WriteSet) MayBreak(m *Machine, w *Watch) bool {
	for k := range w.keys {
		if lease, attached := m.Leases().leaseOf(k); s.all || s.keys[k] || attached && s.keys[lease] || m.captures.streams[k] != nil && len(s.keys) > 0 {
			return true
		}
	}
	return false
}
