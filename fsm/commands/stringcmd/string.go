package stringcmd

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/expiry"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: slices.Concat(stringCommands, bitCommands)}

// Constant words of logged and propagated commands.
var (
	wordDel     = []byte("DEL")
	wordPersist = []byte("PERSIST")
)

// stringCommands is the table of the string commands.
var stringCommands = []*call.Command{
	{Read: get, Spec: command.Spec{
		Name: "GET", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the string at a key.",
	}},
	{Write: set, Log: logSet, Needs: valueNeeds, MayNeed: setReturnsOld, Options: conditionOptions, InPlace: setInPlace, Overwrites: setOverwrites, Mutations: setMutations, Spec: command.Spec{
		Name: "SET", Arity: -3, Flags: command.Write | command.DenyOOM, ACL: command.String,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyAccess | command.KeyUpdate | command.KeyVariableFlags, Notes: "with GET the old value is returned, and IF conditions read it", Pos: 1, Step: 1},
		},
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Syntax: "key value [NX | XX | IFEQ match-value | IFNE match-value | IFDEQ match-digest | IFDNE match-digest] [GET]" +
			" [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
		Summary: "Sets a key to a string, replacing a value of any type, optionally with a condition and an expiry.",
		Differs: "Like every write, `SET` is acknowledged only when a majority of the " +
			"voting replicas has stored it, by default on disk.",
	}},
	{Write: setnx, Spec: command.Spec{
		Name: "SETNX", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyOW | command.KeyInsert),
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key value",
		Summary: "Sets a key to a string unless the key exists.",
	}},
	{Write: setex, Log: logSetex, InPlace: replaces(1, 2), Spec: command.Spec{
		Name: "SETEX", Arity: 4, Flags: command.Write | command.DenyOOM, ACL: command.String,
		Keys:  command.FirstArg(command.KeyOW | command.KeyUpdate),
		Group: "string", Since: "2.0.0", Complexity: "O(1)",
		Syntax:  "key seconds value",
		Summary: "Sets a key to a string, with an expiry in seconds.",
	}},
	{Write: psetex, Log: logSetex, InPlace: replaces(1, 2), Spec: command.Spec{
		Name: "PSETEX", Arity: 4, Flags: command.Write | command.DenyOOM, ACL: command.String,
		Keys:  command.FirstArg(command.KeyOW | command.KeyUpdate),
		Group: "string", Since: "2.6.0", Complexity: "O(1)",
		Syntax:  "key milliseconds value",
		Summary: "Sets a key to a string, with an expiry in milliseconds.",
	}},
	{Write: getset, Needs: valueNeeds, InPlace: replaces(1, 1), Spec: command.Spec{
		Name: "GETSET", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Deprecated: "6.2.0", ReplacedBy: "`SET` with `GET`",
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key value",
		Summary: "Sets a key to a string and returns the previous value.",
	}},
	{Write: getdel, Needs: valueNeeds, Spec: command.Spec{
		Name: "GETDEL", Arity: 2, Flags: command.Write | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyDelete),
		Group: "string", Since: "6.2.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the string at a key and deletes the key.",
	}},
	{Write: getex, Log: logGetex, Mutations: expiry.Mutations, Grows: true, Spec: command.Spec{
		Name: "GETEX", Arity: -2, Flags: command.Write | command.Fast, ACL: command.String,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyAccess | command.KeyUpdate, Notes: "the expiry may change", Pos: 1, Step: 1},
		},
		Group: "string", Since: "6.2.0", Complexity: "O(1)",
		Syntax:  "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]",
		Summary: "Returns the string at a key and optionally sets or removes its expiry.",
	}},
	{Write: appendTo, Needs: appendNeeds, Ranges: appendRanges, Patches: true, Spec: command.Spec{
		Name: "APPEND", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "string", Since: "2.0.0", Complexity: "O(N) where N is the length of what is added, amortised",
		Syntax:  "key value",
		Summary: "Appends a value to a string, creating the key if needed.",
	}},
	{Read: strlen, Spec: command.Spec{
		Name: "STRLEN", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "string", Since: "2.2.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the length in bytes of the string at a key.",
	}},
	{Write: setrange, Needs: setrangeNeeds, Ranges: setrangeRanges, InPlace: writesWithin(setrangeNeeds), Patches: true, Seeks: true, Spec: command.Spec{
		Name: "SETRANGE", Arity: 4, Flags: command.Write | command.DenyOOM, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "string", Since: "2.2.0", Complexity: "O(N) where N is the length of the value, plus the padding with zero bytes",
		Syntax:  "key offset value",
		Summary: "Overwrites part of a string, starting at an offset.",
	}},
	{Read: getrange, Seeks: true, Spec: command.Spec{
		Name: "GETRANGE", Arity: 4, Flags: command.ReadOnly, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "string", Since: "2.4.0", Complexity: "O(N) where N is the length of the part",
		Syntax:  "key start end",
		Summary: "Returns the part of the string at a key between two offsets.",
	}},
	{Read: getrange, Seeks: true, Spec: command.Spec{
		Name: "SUBSTR", Arity: 4, Flags: command.ReadOnly, ACL: command.String,
		Deprecated: "2.0.0", ReplacedBy: "`GETRANGE`",
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "string", Since: "1.0.0", Complexity: "O(N) where N is the length of the part",
		Syntax:  "key start end",
		Summary: "Returns the part of a string between two offsets. This is the former name of GETRANGE.",
	}},
	{Write: incr, InPlace: incrInPlace, Spec: command.Spec{
		Name: "INCR", Arity: 2, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Adds one to the integer at a key; a missing key counts as 0.",
	}},
	{Write: decr, InPlace: incrInPlace, Spec: command.Spec{
		Name: "DECR", Arity: 2, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Subtracts one from the integer at a key; a missing key counts as 0.",
	}},
	{Write: incrby, InPlace: incrInPlace, Spec: command.Spec{
		Name: "INCRBY", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key increment",
		Summary: "Adds a number to the integer at a key; a missing key counts as 0.",
	}},
	{Write: decrby, InPlace: incrInPlace, Spec: command.Spec{
		Name: "DECRBY", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key decrement",
		Summary: "Subtracts a number from the integer at a key; a missing key counts as 0.",
	}},
	{Write: incrbyfloat, InPlace: incrInPlace, Spec: command.Spec{
		Name: "INCRBYFLOAT", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "string", Since: "2.6.0", Complexity: "O(1)",
		Syntax:  "key increment",
		Summary: "Adds a number to the floating point number at a key; a missing key counts as 0.",
	}},
	{Read: mget, Spec: command.Spec{
		Name: "MGET", Arity: -2, Flags: command.ReadOnly | command.Fast, ACL: command.String,
		Keys:  command.AllArgs(command.KeyRO | command.KeyAccess),
		Group: "string", Since: "1.0.0", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key [key ...]",
		Summary: "Returns the strings at several keys.",
		Tips:    []string{"request_policy:multi_shard"},
	}},
	{Write: mset, InPlace: replaces(1, 1), Overwrites: msetOverwrites, Split: splitMset, Spec: command.Spec{
		Name: "MSET", Arity: -3, Flags: command.Write | command.DenyOOM, ACL: command.String,
		Keys:  []command.KeySpec{{Flags: command.KeyOW | command.KeyUpdate, Pos: 1, Last: -1, Step: 2}},
		Group: "string", Since: "1.0.1", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key value [key value ...]",
		Summary: "Atomically sets several keys to strings.",
		Tips:    []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
	}},
	{Write: msetnx, Split: splitMset, Spec: command.Spec{
		Name: "MSETNX", Arity: -3, Flags: command.Write | command.DenyOOM, ACL: command.String,
		Keys:  []command.KeySpec{{Flags: command.KeyOW | command.KeyInsert, Pos: 1, Last: -1, Step: 2}},
		Group: "string", Since: "1.0.1", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key value [key value ...]",
		Summary: "Atomically sets several keys to strings, unless any of them exists.",
		Tips:    []string{"request_policy:multi_shard", "response_policy:agg_min"},
	}},
	{Write: msetex, Log: logMsetex, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "MSETEX", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, ACL: command.String,
		Keys:  []command.KeySpec{{Flags: command.KeyOW | command.KeyUpdate, Pos: 1, NumKeys: true, NumPos: 0, FirstKey: 1, Step: 2}},
		Group: "string", Since: "8.4.0", Complexity: "O(N) where N is the number of keys",
		Syntax: "numkeys key value [key value ...] [NX | XX]" +
			" [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
		Summary: "Atomically sets several keys to strings, optionally with a shared expiry and a condition.",
		Tips:    []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
	}},
	{Write: increx, Log: logIncrex, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "INCREX", Arity: -2, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "string", Since: "8.8.0", Complexity: "O(1)",
		Syntax: "key [NX | XX] [BYFLOAT increment | BYINT increment] [LBOUND lowerbound] [UBOUND upperbound] [SATURATE]" +
			" [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] [ENX]",
		Summary: "Increments the number at a key within bounds, optionally sets its expiry, and returns the new value and the amount added.",
	}},
	{Read: stringDigest, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "DIGEST", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "string", Since: "8.4.0", Complexity: "O(N) where N is the length of the string",
		Syntax:  "key",
		Summary: "Returns a digest of the string at a key, for conditions such as IFDEQ.",
	}},
	{Write: delex, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "DELEX", Arity: -2, Flags: command.Write | command.Fast, ACL: command.String,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyDelete | command.KeyVariableFlags, Notes: "a condition reads the value", Pos: 1, Step: 1},
		},
		Group: "string", Since: "8.4.0", Complexity: "O(N) where N is the length of the string",
		Syntax:  "key [IFEQ match-value | IFNE match-value | IFDEQ match-digest | IFDNE match-digest]",
		Summary: "Deletes a key, optionally depending on a comparison with its string value or digest.",
	}},
	{Write: delifeq, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "DELIFEQ", Arity: 3, Flags: command.Write | command.Fast, ACL: command.String,
		Keys:  command.FirstArg(command.KeyRM | command.KeyAccess | command.KeyDelete),
		Group: "string", Since: "9.0.0", Complexity: "O(N) where N is the length of the string",
		Syntax:  "key value",
		Summary: "Deletes a key if its string equals the given value. This Valkey command is equivalent to DELEX with IFEQ.",
	}},
	{Read: lcs, Quadratic: true, Spec: command.Spec{
		Name: "LCS", Arity: -3, Flags: command.ReadOnly, ACL: command.String,
		Keys:  []command.KeySpec{{Flags: command.KeyRO | command.KeyAccess, Pos: 1, Last: 1, Step: 1}},
		Group: "string", Since: "7.0.0", Complexity: "O(N*M) where N and M are the lengths of the two strings",
		Syntax:  "key1 key2 [LEN] [IDX] [MINMATCHLEN len] [WITHMATCHLEN]",
		Summary: "Finds the longest common subsequence of the strings at two keys.",
	}},
}

// get implements GET key.
//
// Source: Redis 7.0 docs for GET. Reply: bulk string, or null if the key is
// missing.
func get(c *call.ReadCall) {
	e, ok := c.FindKind(c.Args[1], keyspace.KindString)
	if !ok {
		return
	}
	if e != nil && c.Attacher != nil && e.Pinnable() && c.Attacher.Attach(c.Writer, e.Str(nil)) {
		return
	}
	replyString(&c.Request, e)
}

// replyString replies with the string of an entry, or null for none.
func replyString(c *call.Request, e *keyspace.Entry) {
	if e == nil {
		c.Null()
		return
	}
	var buf [20]byte
	c.Bulk(e.Str(buf[:]))
}

// strlen implements STRLEN key. A missing key has length 0.
func strlen(c *call.ReadCall) {
	e, ok := c.FindKind(c.Args[1], keyspace.KindString)
	if !ok {
		return
	}
	if e == nil {
		c.Int(0)
		return
	}
	c.Int(int64(e.StrLen()))
}

// setnx implements SETNX key value. Reply: 1 if it was set, 0 if the key exists.
func setnx(c *call.WriteCall) {
	key := c.Args[1]
	if c.Modify(key) != nil {
		c.Int(0)
		return
	}
	c.PutString(key, c.Args[2], false)
	c.Changed('$', "set", key)
	c.Int(1)
}

// getset implements GETSET key value. Reply: the old string, or null.
func getset(c *call.WriteCall) {
	key := c.Args[1]
	e, ok := c.Take(key, keyspace.KindString)
	if !ok {
		return
	}
	replyString(&c.Request, e)
	c.PutString(key, c.Args[2], false)
	c.Changed('$', "set", key)
	c.Propagate(wordSet, key, c.Args[2])
}

// getdel implements GETDEL key. Reply: the string, or null if the key is missing.
func getdel(c *call.WriteCall) {
	key := c.Args[1]
	e, ok := c.Take(key, keyspace.KindString)
	if !ok {
		return
	}
	replyString(&c.Request, e)
	if e != nil {
		c.Remove(key)
		c.Changed('g', "del", key)
		c.Propagate(wordDel, key)
	}
}

// mget implements MGET key [key ...]. Reply: each key's value, or null if it is missing or not a
// string.
func mget(c *call.ReadCall) {
	c.Array(len(c.Args) - 1)
	for i, key := range c.Args[1:] {
		prefetchKeys(c, 1+i, 1)
		e := c.Find(key)
		if e != nil && e.Kind() != keyspace.KindString {
			e = nil
		}
		replyString(&c.Request, e)
	}
}

// mset implements MSET key value [key value ...].
func mset(c *call.WriteCall) {
	if checkPairs(c, "mset") {
		setAll(c)
		c.OK()
	}
}

// msetnx implements MSETNX key value [key value ...]. Reply: 1 if all were set,
// 0 if none was because a key exists.
func msetnx(c *call.WriteCall) {
	if !checkPairs(c, "msetnx") {
		return
	}
	for i := 1; i < len(c.Args); i += 2 {
		if c.Modify(c.Args[i]) != nil {
			c.Int(0)
			return
		}
	}
	setAll(c)
	c.Int(1)
}

// checkPairs reports whether every key has a value, or writes the error.
func checkPairs(c *call.WriteCall, name string) bool {
	if len(c.Args)%2 == 0 {
		c.Error(call.ErrArity(name))
		return false
	}
	return true
}

// setAll sets each key to the value after it.
func setAll(c *call.WriteCall) {
	for i := 1; i < len(c.Args); i += 2 {
		prefetchKeys(&c.ReadCall, i, 2)
		c.PutString(c.Args[i], c.Args[i+1], false)
		c.Changed('$', "set", c.Args[i])
	}
}

// msetOverwrites reports whether MSET has a value for each key, and is thus certain to succeed.
func msetOverwrites(args [][]byte) bool { return len(args)%2 == 1 }

// prefetchKeys loads a batch of entries into the CPU caches, for a command with many keys. at is
// the index of the next key to be looked up, and step is the distance between keys.
func prefetchKeys(c *call.ReadCall, at, step int) {
	const minKeys = 4 // Prefetching does not pay for fewer keys.
	left := (len(c.Args) - at + step - 1) / step
	if at/step%keyspace.WarmBatch != 0 && at > step || left < minKeys {
		return
	}
	var w keyspace.Warmer
	for i := range min(left, keyspace.WarmBatch) {
		key := c.Args[at+i*step]
		w.Add(c.Database(), c.SlotOf(key), key)
	}
	w.Finish()
}
