package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Use is what a step does with a key.
type Use struct {
	Writes bool // it may change it
	quiet  bool // it leaves alone what is known about the accesses to it
	value  valueUse
}

// valueUse is what a step has to do with the value that a key has before it.
type valueUse uint8

const (
	seesValue     valueUse = iota // or perhaps does
	ignoresValue                  // it deletes or replaces it, or only asks whether the key exists, and until when
	replacesValue                 // the same, and it certainly deletes or replaces it
)

// Uses calls visit for each key that a step names, with what it does with it, and returns whether it is about others, too. Watched
// keys are among them. A key may come twice.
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
	if carried, ok := o.carried(); ok {
		for i := range carried {
			r = max(r, carried[i].commandUses(ignoresValue, visit)) // they may have run before
		}
		if name := onceName(o.Args); name != nil {
			visit(keyspace.Aside, name, Use{Writes: true, quiet: true})
		}
		return r
	}
	return max(r, o.commandUses(replacesValue, visit))
}

// commandUses is Uses for a step that is a command. To its keys' values it does no more than most.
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
		r = SeesAll // the script may use any key
	}
	if !ok && o.Cmd.Extract == nil {
		return r // the command will say what is wrong with its arguments
	}
	other := -1
	if o.Cmd.TargetDB != nil {
		other = o.Cmd.TargetDB(o.Args)
	}
	changes := o.Cmd.Write != nil || o.Cmd.Logged != nil
	for i, u := range uses {
		db := o.DB
		if other >= 0 && i == 1 { // where COPY puts it
			db = other
		}
		writes := changes && (u.Flags&command.KeyRO == 0 || o.Cmd.ChangesReadKeys)
		visit(db, o.Args[u.Index], Use{writes, o.quiet(), min(o.valueUse(u.Flags), most)})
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
