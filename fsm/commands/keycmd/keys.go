package keycmd

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: slices.Concat(keyCommands, expireCommands, memoryCommands)}

// Constant words of logged and propagated commands.
var (
	wordDel = []byte("DEL")
)

// keyCommands work on keys of any type.
var keyCommands = []*call.Command{
	{Write: del, Overwrites: func([][]byte) bool { return true }, Split: splitDel, Spec: command.Spec{
		Name: "DEL", Arity: -2, Flags: command.Write, ACL: command.Keyspace,
		Keys:  command.AllArgs(command.KeyRM | command.KeyDelete),
		Group: "generic", Since: "1.0.0", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key [key ...]",
		Summary: "Deletes keys.",
		Tips:    []string{"request_policy:multi_shard", "response_policy:agg_sum"},
	}},
	{Write: unlink, Overwrites: func([][]byte) bool { return true }, Split: splitDel, Spec: command.Spec{
		Name: "UNLINK", Arity: -2, Flags: command.Write | command.Fast, ACL: command.Keyspace,
		Keys:  command.AllArgs(command.KeyRM | command.KeyDelete),
		Group: "generic", Since: "4.0.0", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key [key ...]",
		Summary: "Deletes keys and frees their memory in the background.",
		Tips:    []string{"request_policy:multi_shard", "response_policy:agg_sum"},
	}},
	{Read: exists, Touch: call.NeverTouches, IgnoresValues: true, Spec: command.Spec{
		Name: "EXISTS", Arity: -2, Flags: command.ReadOnly | command.Fast, ACL: command.Keyspace,
		Keys:  command.AllArgs(command.KeyRO),
		Group: "generic", Since: "1.0.0", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key [key ...]",
		Summary: "Counts how many of the given keys exist; a key given twice counts twice.",
		Tips:    []string{"request_policy:multi_shard", "response_policy:agg_sum"},
	}},
	{Read: typeOf, Touch: call.NeverTouches, Spec: command.Spec{
		Name: "TYPE", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "generic", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the type of the value at a key.",
	}},
	{Read: touch, Touch: call.AlwaysTouches, IgnoresValues: true, Spec: command.Spec{
		Name: "TOUCH", Arity: -2, Flags: command.ReadOnly | command.Fast, ACL: command.Keyspace,
		Keys:  command.AllArgs(command.KeyRO),
		Group: "generic", Since: "3.2.1", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key [key ...]",
		Summary: "Updates the last access time of keys and returns how many of them exist.",
		Tips:    []string{"request_policy:multi_shard", "response_policy:agg_sum"},
	}},
	{Read: keys, Reach: call.SeesAll, Merge: call.MergeArrays, Spec: command.Spec{
		Name: "KEYS", Arity: 2, Flags: command.ReadOnly, ACL: command.Keyspace | command.Dangerous,
		Group: "generic", Since: "1.0.0", Complexity: "O(N) where N is the number of keys in the database",
		Syntax:  "pattern",
		Summary: "Returns all keys of the database that match a pattern.",
		Tips:    []string{"request_policy:all_shards", "nondeterministic_output_order"},
	}},
	{Read: scan, Reach: call.SeesAll, Spec: command.Spec{
		Name: "SCAN", Arity: -2, Flags: command.ReadOnly, ACL: command.Keyspace,
		Group: "generic", Since: "2.8.0", Complexity: "O(1) a call, O(N) for a whole walk where N is the number of keys in the database",
		Syntax:  "cursor [MATCH pattern] [COUNT count] [TYPE type]",
		Summary: "Iterates over the keys of the database.",
		Differs: "A cursor has up to 53 bits. An iteration can continue on the same node " +
			"after a change of primary, and returns every key that existed throughout the " +
			"iteration.\n" +
			"In cluster mode, the command covers the slots for which the node is the primary, " +
			"or will become the primary again (`quorate-spread-leaders-after`). It fails if these " +
			"slots have no primary. On a replica, it covers the slots of that replica's primary. " +
			"The same " +
			"applies to `KEYS`, `DBSIZE` and `RANDOMKEY`.",
		Tips: []string{"nondeterministic_output", "request_policy:special"},
	}},
	{Read: randomkey, Reach: call.SeesAll, Merge: call.MergeFirst, Spec: command.Spec{
		Name: "RANDOMKEY", Arity: 1, Flags: command.ReadOnly, ACL: command.Keyspace,
		Group: "generic", Since: "1.0.0", Complexity: "O(1)",
		Summary: "Returns a random key of the database.",
		Tips:    []string{"request_policy:all_shards", "nondeterministic_output"},
	}},
	{Write: rename, Grows: true, Spec: command.Spec{
		Name: "RENAME", Arity: 3, Flags: command.Write, ACL: command.Keyspace,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyAccess | command.KeyDelete, Pos: 1, Step: 1},
			{Flags: command.KeyOW | command.KeyUpdate, Pos: 2, Step: 1},
		},
		Group: "generic", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key newkey",
		Summary: "Renames a key, overwriting the destination if it exists.",
	}},
	{Write: renamenx, Grows: true, Spec: command.Spec{
		Name: "RENAMENX", Arity: 3, Flags: command.Write | command.Fast, ACL: command.Keyspace,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyAccess | command.KeyDelete, Pos: 1, Step: 1},
			{Flags: command.KeyOW | command.KeyInsert, Pos: 2, Step: 1},
		},
		Group: "generic", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key newkey",
		Summary: "Renames a key unless the destination exists.",
	}},
	{Write: copyKey, Capture: call.ReadsEntries, Needs: call.CopyNeeds, TargetDB: copyTargetDB, Spec: command.Spec{
		Name: "COPY", Arity: -3, Flags: command.Write | command.DenyOOM, ACL: command.Keyspace,
		Keys: []command.KeySpec{
			{Flags: command.KeyRO | command.KeyAccess, Pos: 1, Step: 1},
			{Flags: command.KeyOW | command.KeyUpdate, Pos: 2, Step: 1},
		},
		Group: "generic", Since: "6.2.0", Complexity: "O(N) where N is the number of elements of the value, O(1) for a string",
		Syntax:  "source destination [DB destination-db] [REPLACE]",
		Summary: "Copies a value and its expiry to another key or database.",
	}},
	{Write: move, TargetDB: moveTargetDB, Grows: true, Spec: command.Spec{
		Name: "MOVE", Arity: 3, Flags: command.Write | command.Fast, ACL: command.Keyspace,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "generic", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key db",
		Summary: "Moves a key to another database unless it exists there.",
	}},
	{Spec: command.Spec{
		Name: "OBJECT", Arity: -2,
		Group: "generic", Since: "2.2.3", Complexity: "That of the subcommand.",
		Summary: "Inspects how the value at a key is stored.",
		Differs: "`IDLETIME`, `FREQ`: Each node tracks its own accesses. A new primary " +
			"therefore knows only about earlier writes, not earlier reads. " +
			"After calling them, a script can only read, and needs `EVAL_RO` or `FCALL_RO` for " +
			"undeclared keys of other shards. It cannot call them inside `ONCE` or `FENCE ATTACH`.",
	}, Sub: []*call.Command{
		{Read: objectIdletime, Bound: true, Seeks: true, Spec: command.Spec{
			Name: "IDLETIME", Arity: 3, Flags: command.ReadOnly, ACL: command.Keyspace,
			Keys:  []command.KeySpec{{Flags: command.KeyRO, Pos: 2, Step: 1}},
			Group: "generic", Since: "2.2.3", Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns for how many seconds a key has not been accessed.",
			Tips:    []string{"nondeterministic_output"},
		}},
		{Read: objectHelp, Spec: command.Spec{
			Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale, ACL: command.Keyspace,
			Group: "generic", Since: "6.2.0", Complexity: "O(1)",
			Summary: "Lists the subcommands.",
		}},
		{Read: objectFreq, Bound: true, Seeks: true, Spec: command.Spec{
			Name: "FREQ", Arity: 3, Flags: command.ReadOnly, ACL: command.Keyspace,
			Keys:  []command.KeySpec{{Flags: command.KeyRO, Pos: 2, Step: 1}},
			Group: "generic", Since: "4.0.0", Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns how often a key is accessed, on a logarithmic scale.",
			Tips:    []string{"nondeterministic_output"},
		}},
		{Read: objectEncoding, Bound: true, Seeks: true, Spec: command.Spec{
			Name: "ENCODING", Arity: 3, Flags: command.ReadOnly, ACL: command.Keyspace,
			Keys:  []command.KeySpec{{Flags: command.KeyRO, Pos: 2, Step: 1}},
			Group: "generic", Since: "2.2.3", Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns the name of the encoding that the value at a key has.",
			Tips:    []string{"nondeterministic_output"},
		}},
		{Read: objectRefcount, Bound: true, Seeks: true, Spec: command.Spec{
			Name: "REFCOUNT", Arity: 3, Flags: command.ReadOnly, ACL: command.Keyspace,
			Keys:  []command.KeySpec{{Flags: command.KeyRO, Pos: 2, Step: 1}},
			Group: "generic", Since: "2.2.3", Complexity: "O(1)",
			Syntax:  "key",
			Summary: "Returns how many references to the value at a key there are.",
			Tips:    []string{"nondeterministic_output"},
		}},
	}},
}

// lazyFreeEffort is the cost of freeing a value above which Redis frees it in the background.
const lazyFreeEffort = 64

// unlink implements UNLINK key [key ...]. It works like DEL, but also counts the values that Redis
// would free in the background.
//
// Source: Redis 7.0 docs for UNLINK.
func unlink(c *call.WriteCall) {
	deleteKeys(c, func(v *keyspace.Value) {
		if v.FreeEffort() > lazyFreeEffort {
			c.Shard().Stats.LazyFreed.Add(1)
		}
	})
}

// del implements DEL key [key ...]. Reply: the number of deleted keys.
//
// Source: Redis 7.0 docs for DEL.
func del(c *call.WriteCall) { deleteKeys(c, nil) }

// deleteKeys deletes the keys in the arguments. If before is not nil, it is called with each value
// first.
func deleteKeys(c *call.WriteCall, before func(*keyspace.Value)) {
	n := int64(0)
	for _, key := range c.Args[1:] {
		if before != nil {
			if e := c.Peek(key); e != nil {
				before(&e.Value)
			}
		}
		if c.Remove(key) {
			c.Changed('g', "del", key)
			n++
		}
	}
	c.Int(n)
}

// exists implements EXISTS key [key ...]. Reply: the number of keys that exist. A repeated key
// counts each time.
func exists(c *call.ReadCall) { countKeys(&c.Request, c.Inspect) }

// touch implements TOUCH key [key ...]. It works like EXISTS, but counts as an access to the keys,
// even after CLIENT NO-TOUCH.
func touch(c *call.ReadCall) {
	no := c.AccessPolicy().Skip
	c.AccessPolicy().Skip = false
	countKeys(&c.Request, c.Find)
	c.AccessPolicy().Skip = no
}

func countKeys(c *call.Request, lookup func(key []byte) *keyspace.Entry) {
	n := int64(0)
	for _, key := range c.Args[1:] {
		if lookup(key) != nil {
			n++
		}
	}
	c.Int(n)
}

// typeOf implements TYPE key. Reply: the type, or "none" if the key is missing.
func typeOf(c *call.ReadCall) {
	if e := c.Inspect(c.Args[1]); e != nil {
		c.Simple(e.TypeName())
		return
	}
	c.Simple("none")
}

// randomTries is the number of random picks after which RANDOMKEY falls back to a linear search.
// That is only likely if nearly all keys have expired.
const randomTries = 100

// randomkey implements RANDOMKEY. Reply: a key, or null if there is none.
func randomkey(c *call.ReadCall) {
	db := c.Database()
	n := db.Len()
	if n == 0 {
		c.Null()
		return
	}
	for range randomTries {
		if e := c.Alive(db.ByRank(c.Rand().IntN(n))); e != nil && c.Visible(e) {
			c.BulkString(e.Key())
			return
		}
	}
	from := c.Rand().IntN(n)
	for i := range n {
		if e := c.Alive(db.ByRank((from + i) % n)); e != nil && c.Visible(e) {
			c.BulkString(e.Key())
			return
		}
	}
	c.Null()
}

// splitDel replicates DEL and UNLINK as one DEL for each key.
func splitDel(e call.Effect, args [][]byte) {
	for _, key := range args[1:] {
		e.Send(wordDel, key)
	}
}
