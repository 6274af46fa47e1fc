package fsm

import (
	"bytes"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/knob"
)

// This file plans a cross-shard operation. Such an operation runs in one shard, and the others lock
// their keys and transfer the values to it. For each key, it must be known in advance whether it
// needs a write lock, and whether its value can be omitted because no command reads it.

// manyKeys is the number of keys from which neededKeys uses a map instead of a linear search.
const manyKeys = 16

// NeededKeys returns the distinct keys of a command or transaction and how it uses them, so that
// they can be locked or fetched. The result starts with others, such as watched keys. It includes
// Op.Also: keys that no argument names, such as those that a script requested in an earlier
// attempt. It omits keys that SORT derives from a pattern. The names refer to the arguments.
func (o *Op) NeededKeys(databases int, others ...NeededKey) []NeededKey {
	n, reach := neededKeys{}, NamedKeys
	add := func(db int, key []byte, use Use) {
		if db >= 0 && db < databases || db == keyspace.Aside { // Otherwise, the command will fail.
			n.add(db, key, use)
		}
	}
	for _, k := range others {
		use := Use{Writes: k.Writes}
		use.quiet = !k.Touches // A quiet use is no access for LRU and LFU eviction.
		if k.NoValue {
			use.value = ignoresValue
		}
		add(k.DB, k.Key, use)
	}
	if o.Cmd != nil {
		reach = o.Uses(add)
	}
	for i := range o.Tx {
		reach = max(reach, o.Tx[i].Uses(add))
	}
	if o.Cmd == nil {
		for _, k := range o.Also {
			add(k.DB, k.Key, Use{Writes: k.Writes})
		}
	}
	// A command that reaches beyond its arguments, or a read-only script, may read a key that only
	// other commands name. No value can then be omitted.
	if reach != NamedKeys || o.ReadsByScript() {
		for i := range n.keys {
			n.keys[i].NoValue = false
		}
	}
	// Some operations may write any transferred key, so all their keys get write locks and values.
	// Those are scripts, and commands that also change keys whose names are stored in a value, as
	// TS.ADD does with the aggregates of a time series (linked_keys.go). RENAME rarely meets such a
	// value, so it counts only once the operation has keys in Op.Also.
	//
	// A read lock would cost such an operation a retry. Below the feature level rules.KeyModes, the
	// write would not even be detected, and the key's shard would serve the old value after the
	// write was acknowledged.
	if o.runsScript() || o.writesLinks() || len(o.Also) > 0 && o.has(isRename) {
		for i := range n.keys {
			n.keys[i].NoValue, n.keys[i].Writes = false, true
		}
	}
	return n.keys
}

// neededKeys merges the uses of each key. They must be added in execution order, because a command
// that reads a key after an earlier one has replaced it does not need the original value.
type neededKeys struct {
	keys      []NeededKey
	replaced  []bool             // By position: an earlier command has replaced the value.
	positions map[watchedKey]int // Positions in keys, once there are many.
}

func (n *neededKeys) add(db int, key []byte, use Use) {
	if i := n.find(db, key); i >= 0 {
		k := &n.keys[i]
		k.Writes, k.Touches = k.Writes || use.Writes, k.Touches || !use.quiet
		k.NoValue = k.NoValue && (use.value != seesValue || n.replaced[i])
		n.replaced[i] = n.replaced[i] || use.value == replacesValue
		return
	}
	if n.positions != nil {
		n.positions[watchedKey{db, string(key)}] = len(n.keys)
	}
	n.keys = append(n.keys, NeededKey{DB: db, Key: key, Writes: use.Writes, NoValue: use.value != seesValue, Touches: !use.quiet})
	n.replaced = append(n.replaced, use.value == replacesValue)
}

// find returns the position of a key, or -1.
func (n *neededKeys) find(db int, key []byte) int {
	if len(n.keys) < knob.ManyKeys.Of(manyKeys) {
		for i := range n.keys {
			if n.keys[i].DB == db && bytes.Equal(n.keys[i].Key, key) {
				return i
			}
		}
		return -1
	}
	if n.positions == nil {
		n.positions = make(map[watchedKey]int, 2*len(n.keys))
		for i := range n.keys {
			n.positions[watchedKey{n.keys[i].DB, string(n.keys[i].Key)}] = i
		}
	}
	if i, there := n.positions[watchedKey{db, string(key)}]; there {
		return i
	}
	return -1
}
