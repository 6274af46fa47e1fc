package fsm

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Redis and Valkey servers can replicate Quorate: they load an RDB file, and then apply a stream of
// commands ("effects"). A replica that could not understand some of the data must be refused.
//
// This file finds what a replica must support, beyond Redis 7.0, to load a file or apply an effect.
//
// The answer follows from the type registry and the command table: only Quorate understands a
// registered type, or a command or option with a feature level, unless this file or
// feed_modules.go makes an exception. A list of what Redis lacks would let each new type through.

// A Requirement describes a value or an effect that Redis 7.0 does not understand. If neither
// FieldExpiry nor Module is set, only Quorate understands it.
type Requirement struct {
	FieldExpiry bool   // Servers with expiring hash fields understand it.
	Module      string // Servers with this module understand it. See rules.Modules.
	InFiles     bool   // Redis cannot apply the effect, but can load the resulting value.

	Key  string // An affected key, if there is one.
	What string // For messages, as in "the command BF.ADD".
}

// jsonModule is the only module whose effects need no translation.
var jsonModule = rules.ModuleNamed("ReJSON")

// requirements holds the first example of each kind of requirement.
type requirements []Requirement

func (rs requirements) has(r Requirement) bool {
	return slices.ContainsFunc(rs, func(other Requirement) bool {
		return other.FieldExpiry == r.FieldExpiry && other.Module == r.Module && other.InFiles == r.InFiles
	})
}

// addType records a value of a registered type. portable means that its Redis module can read it.
func (rs *requirements) addType(key string, t *keyspace.ObjectType, portable bool) {
	var r Requirement
	if portable {
		r.Module = t.Module
	}
	if !rs.has(r) {
		r.Key, r.What = strings.Clone(key), "the type "+t.Name
		*rs = append(*rs, r)
	}
}

// addEffect records what an effect requires, if anything.
func (rs *requirements) addEffect(args [][]byte) {
	var r Requirement
	cmd := table.find(args)
	switch {
	case cmd == nil || isInternal(cmd) || cmd.LaterOption(args, rules.First) != nil:
		// Only Quorate understands it, which is what the zero Requirement says.
	case cmd.Name == "HPEXPIREAT" || cmd.Name == "HPERSIST":
		r.FieldExpiry = true
	case cmd.Level == rules.JSON && jsonModule.Provides(cmd.Name):
		r.Module = jsonModule.Name
	case cmd.Level > rules.First || cmd.Newer():
		// Likewise, only Quorate understands it.
	case !strings.HasPrefix(nameOf(cmd), "RESTORE"): // Includes RESTORE-ASKING, not FUNCTION RESTORE.
		return
	default: // Redis knows RESTORE, so the payload decides.
		id := rdb.DumpedModuleID(args[3])
		t := keyspace.ObjectTypeByID(id)
		if t != nil {
			rs.addType(string(args[1]), t, t.Portable || t.IsRedisID(id))
		}
		if t != nil || id == 0 && rdb.Readable70(args[3]) {
			return
		}
	}
	if rs.has(r) {
		return
	}
	r.What = "the command " + strings.ToUpper(string(args[0]))
	if cmd != nil {
		if keys, _ := cmd.AppendKeys(nil, args); len(keys) > 0 {
			r.Key = string(args[keys[0]])
		}
	}
	*rs = append(*rs, r)
}

// admit passes the requirements of one shard's part of an RDB file to accept, and returns its first
// error. It is a separate pass over the keys, because a refused replica retries every second, and
// encoding costs far more.
func (p SnapshotPart) admit(accept func(Requirement) error) error {
	var found requirements
	if p.timed {
		found = requirements{{FieldExpiry: true, Key: p.first, What: "an expiring hash field"}}
	}
	accepted := 0
	for slot := range uint16(hashslot.Count) {
		if p.has(slot) {
			p.Lock.Lock()
			found.addSlot(p.Snapshot, slot)
			p.Lock.Unlock()
		}
		for ; accepted < len(found); accepted++ {
			if err := accept(found[accepted]); err != nil {
				return err
			}
		}
	}
	return nil
}

// addSlot records the objects in one slot of a file. The caller holds the shard's read lock.
func (rs *requirements) addSlot(s *Snapshot, slot uint16) {
	for n, db := range s.filled {
		count, at := s.entries(n, slot)
		for i := range count {
			e := at(i)
			if e.Kind() != keyspace.KindObject || s.omitted[watchedKey{db, e.Key()}] {
				continue
			}
			var o keyspace.Object
			if f := e.Frozen(); f != nil {
				o = f.Object()
			} else {
				o = e.Object()
			}
			t, converted := o.Type(), false
			if t.Redis != nil && s.walker.Modules {
				_, converted = t.Redis.Version(o)
			}
			rs.addType(e.Key(), t, t.Portable || converted)
		}
	}
}
