package hashcmd

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: slices.Concat(hashCommands, fieldExpiryCommands, fieldCommands)}

// Constant words of logged and propagated commands.
var (
	wordPXAT = []byte("PXAT")
)

// hashCommands are the basic hash commands.
var hashCommands = []*call.Command{
	{Write: hset, InPlace: hsetInPlace, Mutations: hsetMutations, Spec: command.Spec{
		Name: "HSET", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key field value [field value ...]",
		Summary: "Sets fields of a hash and returns how many of them are new.",
	}},
	{Write: hsetnx, Mutations: hsetMutations, Spec: command.Spec{
		Name: "HSETNX", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Syntax:  "key field value",
		Summary: "Sets a field of a hash unless the field exists.",
	}},
	{Write: hmset, InPlace: hsetInPlace, Mutations: hsetMutations, Spec: command.Spec{
		Name: "HMSET", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Hash,
		Deprecated: "4.0.0", ReplacedBy: "`HSET`",
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key field value [field value ...]",
		Summary: "Sets fields of a hash. Same as HSET, but replies OK.",
	}},
	{Read: hget, Spec: command.Spec{
		Name: "HGET", Arity: 3, Flags: command.ReadOnly | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Syntax:  "key field",
		Summary: "Returns the value of a field of a hash.",
	}},
	{Read: hmget, Spec: command.Spec{
		Name: "HMGET", Arity: -3, Flags: command.ReadOnly | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key field [field ...]",
		Summary: "Returns the values of several fields of a hash.",
	}},
	{Read: hgetall, Spec: command.Spec{
		Name: "HGETALL", Arity: 2, Flags: command.ReadOnly, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the number of fields of the hash",
		Syntax:  "key",
		Summary: "Returns all fields of a hash with their values.",
		Tips:    []string{"nondeterministic_output_order"},
	}},
	{Read: hkeys, Spec: command.Spec{
		Name: "HKEYS", Arity: 2, Flags: command.ReadOnly, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the number of fields of the hash",
		Syntax:  "key",
		Summary: "Returns all fields of a hash.",
		Tips:    []string{"nondeterministic_output_order"},
	}},
	{Read: hvals, Spec: command.Spec{
		Name: "HVALS", Arity: 2, Flags: command.ReadOnly, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the number of fields of the hash",
		Syntax:  "key",
		Summary: "Returns the values of all fields of a hash.",
		Tips:    []string{"nondeterministic_output_order"},
	}},
	{Read: hlen, Spec: command.Spec{
		Name: "HLEN", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Counts the fields of a hash.",
	}},
	{Read: hstrlen, Spec: command.Spec{
		Name: "HSTRLEN", Arity: 3, Flags: command.ReadOnly | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "hash", Since: "3.2.0", Complexity: "O(1)",
		Syntax:  "key field",
		Summary: "Returns the length in bytes of the value of a field of a hash.",
	}},
	{Read: hexists, Spec: command.Spec{
		Name: "HEXISTS", Arity: 3, Flags: command.ReadOnly | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Syntax:  "key field",
		Summary: "Returns whether a hash has a field.",
	}},
	{Write: hdel, Mutations: hdelMutations, Spec: command.Spec{
		Name: "HDEL", Arity: -3, Flags: command.Write | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyDelete),
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the number of fields given",
		Syntax:  "key field [field ...]",
		Summary: "Deletes fields of a hash, and deletes the key if no fields remain.",
	}},
	{Write: hincrby, InPlace: hincrbyInPlace, Spec: command.Spec{
		Name: "HINCRBY", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Syntax:  "key field increment",
		Summary: "Adds a number to the integer in a field of a hash; a missing field counts as 0.",
	}},
	{Write: hincrbyfloat, InPlace: hincrbyInPlace, Spec: command.Spec{
		Name: "HINCRBYFLOAT", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "hash", Since: "2.6.0", Complexity: "O(1)",
		Syntax:  "key field increment",
		Summary: "Adds a number to the floating point number in a field of a hash; a missing field counts as 0.",
	}},
	{Read: hrandfield, Seeks: true, Spec: command.Spec{
		Name: "HRANDFIELD", Arity: -2, Flags: command.ReadOnly, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "hash", Since: "6.2.0", Complexity: "O(N) where N is the number of fields returned",
		Syntax:  "key [count [WITHVALUES]]",
		Summary: "Returns random fields of a hash.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Read: hscan, Options: []call.Option{call.LoneScanOption("NOVALUES")}, Seeks: true, Spec: command.Spec{
		Name: "HSCAN", Arity: -3, Flags: command.ReadOnly, ACL: command.Hash,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "hash", Since: "2.8.0", Complexity: "O(1) a call, O(N) for a whole walk where N is the number of fields of the hash",
		Syntax:  "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
		Summary: "Iterates over the fields and values of a hash.",
		Tips:    []string{"nondeterministic_output"},
	}},
}

// emptyHash represents a missing key in reads. It must not be changed.
var emptyHash keyspace.Hash

// readHash returns the hash at key, an empty one if the key is missing, or false if it has written
// WRONGTYPE.
func readHash(c *call.ReadCall, key []byte) (call.LiveHash, bool) {
	e, ok := c.FindKind(key, keyspace.KindHash)
	if e == nil {
		return c.LiveHash(&emptyHash), ok
	}
	return c.LiveHash(e.Hash()), true
}

// ensureHash returns the hash at key, ready to be changed. It creates a missing hash, so the caller
// must then set a field. It returns false if it has written WRONGTYPE.
func ensureHash(c *call.WriteCall, key []byte) (*keyspace.Hash, bool) {
	e, ok := c.ModifyKind(key, keyspace.KindHash)
	if !ok {
		return nil, false
	}
	if e != nil {
		return e.Hash(), true
	}
	return c.Put(key, keyspace.NewHashValue(&keyspace.Hash{})).Hash(), true
}

// hset implements HSET key field value [field value ...]. Reply: the number of
// fields that are new.
//
// Source: Redis 7.0 docs for HSET.
func hset(c *call.WriteCall) {
	if added, ok := setFields(c, "hset"); ok {
		c.Int(int64(added))
	}
}

// hmset implements HMSET key field value [field value ...].
func hmset(c *call.WriteCall) {
	if _, ok := setFields(c, "hmset"); ok {
		c.OK()
	}
}

// setFields sets the fields in the arguments and returns how many are new, or writes an error. It
// chooses the encoding from all arguments before it sets any field.
func setFields(c *call.WriteCall, name string) (added int, ok bool) {
	if len(c.Args)%2 != 0 {
		c.Error(call.ErrArity(name))
		return 0, false
	}
	h, ok := ensureHash(c, c.Args[1])
	if !ok {
		return 0, false
	}
	h.TryConvert(c.Args[2:], c.Limits())
	for i := 2; i < len(c.Args); i += 2 {
		if h.Set(c.Args[i], c.Args[i+1], c.Limits()) {
			added++
		}
	}
	c.Changed('h', "hset", c.Args[1])
	c.AddChanges((len(c.Args)-2)/2 - 1)
	return added, true
}

// hsetnx implements HSETNX key field value. Reply: 1 if it was set, 0 if the
// field exists.
func hsetnx(c *call.WriteCall) {
	h, ok := ensureHash(c, c.Args[1])
	if !ok {
		return
	}
	if h.Has(c.Args[2]) {
		c.Int(0)
		return
	}
	h.TryConvert(c.Args[2:4], c.Limits())
	h.Set(c.Args[2], c.Args[3], c.Limits())
	c.Changed('h', "hset", c.Args[1])
	c.Int(1)
}

// hget implements HGET key field. Reply: the value, or null if the key or the
// field is missing.
func hget(c *call.ReadCall) {
	if h, ok := readHash(c, c.Args[1]); ok {
		h.Reply(c.Args[2])
	}
}

// hmget implements HMGET key field [field ...]. Reply: the value of each field, or null if it is
// missing.
func hmget(c *call.ReadCall) {
	h, ok := readHash(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	for _, field := range c.Args[2:] {
		h.Reply(field)
	}
}

// hgetall implements HGETALL key. Reply: a map, or a flat array in RESP2.
func hgetall(c *call.ReadCall) {
	h, ok := readHash(c, c.Args[1])
	if !ok {
		return
	}
	c.Map(h.Len())
	h.Each(func(field, value []byte) bool {
		c.Bulk(field)
		c.Bulk(value)
		return true
	})
}

// hkeys implements HKEYS key.
func hkeys(c *call.ReadCall) {
	h, ok := readHash(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(h.Len())
	h.Each(func(field, _ []byte) bool {
		c.Bulk(field)
		return true
	})
}

// hvals implements HVALS key.
func hvals(c *call.ReadCall) {
	h, ok := readHash(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(h.Len())
	h.Each(func(_, value []byte) bool {
		c.Bulk(value)
		return true
	})
}

// hlen implements HLEN key. A missing key has no fields.
func hlen(c *call.ReadCall) {
	if h, ok := readHash(c, c.Args[1]); ok {
		c.Int(int64(h.Len()))
	}
}

// hstrlen implements HSTRLEN key field. A missing field has length 0.
func hstrlen(c *call.ReadCall) {
	if h, ok := readHash(c, c.Args[1]); ok {
		var scratch listpack.Scratch
		value, _ := h.Get(c.Args[2], &scratch)
		c.Int(int64(len(value)))
	}
}

// hexists implements HEXISTS key field.
func hexists(c *call.ReadCall) {
	if h, ok := readHash(c, c.Args[1]); ok {
		c.Bool(h.Has(c.Args[2]))
	}
}

// hdel implements HDEL key field [field ...]. Reply: the number of deleted fields.
func hdel(c *call.WriteCall) {
	key := c.Args[1]
	e, ok := c.ModifyKind(key, keyspace.KindHash)
	if !ok {
		return
	}
	deleted := 0
	if e != nil {
		h := e.Hash()
		for _, field := range c.Args[2:] {
			if h.Delete(field) {
				deleted++
			}
		}
		if deleted > 0 {
			c.Shrunk('h', "hdel", key, h.Len())
			c.AddChanges(deleted - 1)
		}
	}
	c.Int(int64(deleted))
}

// hsetInPlace reports whether HSET or HMSET only overwrites values that are at least as long as the
// new ones.
func hsetInPlace(c *call.ReadCall) bool {
	var scratch listpack.Scratch
	h := c.Peek(c.Args[1])
	if h == nil || h.Kind() != keyspace.KindHash {
		return h != nil // A WRONGTYPE error needs no memory.
	}
	for i := 2; i+1 < len(c.Args); i += 2 {
		if old, ok := h.Hash().Get(c.Args[i], &scratch); !ok || len(old) < len(c.Args[i+1]) {
			return false
		}
	}
	return true
}
