package sample

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// The two variants of the family. Only Merging accepts writes in an active-active database.
var (
	Merging = newFamily("MERGING", "Sample-MG", true)
	Strict  = newFamily("STRICT", "Sample-ST", false)
)

// level is the feature level of the type and its commands. A real family adds a constant of its own
// to package rules, because its level must not rise with later releases.
const level = rules.Newest

type family struct {
	prefix string // The part of the command names before the dot.
	typ    *keyspace.ObjectType
}

func newFamily(prefix, typeName string, merges bool) call.Family {
	f := &family{prefix: prefix}
	f.typ = &keyspace.ObjectType{
		Name: typeName, ID: rdb.ModuleID(typeName, encodingVersion), Level: int(level),
		Merges: merges, Decode: f.decode, Rebuild: f.rebuild,
	}
	return call.Family{Types: []*keyspace.ObjectType{f.typ}, Commands: []*call.Command{
		{Write: f.push, Level: level, Spec: command.Spec{
			Name: prefix + ".PUSH", Arity: -3, Flags: command.Write | command.DenyOOM,
			Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
			Group: "module", Since: "8.4.0", Complexity: "O(1) for each element",
			Syntax:  "key element [element ...]",
			Summary: "Appends elements to an array, which is created if it is missing.",
		}},
		{Write: f.set, Level: level, Spec: command.Spec{
			Name: prefix + ".SET", Arity: -4, Flags: command.Write | command.DenyOOM,
			Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
			Group: "module", Since: "8.4.0", Complexity: "O(1) for each element",
			Syntax:  "key index element [element ...]",
			Summary: "Overwrites or appends consecutive elements of an array.",
		}},
		{Read: f.get, Level: level, Spec: command.Spec{
			Name: prefix + ".GET", Arity: 2, Flags: command.ReadOnly,
			Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
			Group: "module", Since: "8.4.0", Complexity: "O(N) where N is the number of elements",
			Syntax:  "key",
			Summary: "Returns all elements of an array.",
		}},
	}}
}

// push implements PUSH key element [element ...]. Reply: the new length.
func (f *family) push(c *call.WriteCall) {
	a, ok := call.ModifyObject[*array](c, c.Args[1], f.typ)
	if !ok {
		return // The error reply is already written.
	}
	f.store(c, a, length(a), c.Args[2:])
}

// set implements SET key index element [element ...]. Reply: the new length.
func (f *family) set(c *call.WriteCall) {
	a, ok := call.ModifyObject[*array](c, c.Args[1], f.typ)
	if !ok {
		return
	}
	// Validate all arguments before the first change: a command that fails is not rolled back.
	index, ok := c.IntArgIn(2, 0, int64(length(a)))
	if !ok {
		return
	}
	f.store(c, a, int(index), c.Args[3:])
}

// store writes elements from index on, and replies. If a is nil, it creates the key.
func (f *family) store(c *call.WriteCall, a *array, index int, elements [][]byte) {
	key := c.Args[1]
	if a == nil {
		a = &array{typ: f.typ}
		c.Put(key, keyspace.NewObjectValue(a))
	}
	for i, element := range elements {
		a.set(index+i, element)
	}
	// Without Changed, the write would not reach WATCH, a slot migration or another region. The
	// class 'd' is that of Redis's modules.
	c.Changed('d', "sample.set", key)
	c.Int(int64(a.len))
}

// get implements GET key. Reply: the elements, or an empty array if the key is missing.
func (f *family) get(c *call.ReadCall) {
	a, ok := call.FindObject[*array](c, c.Args[1], f.typ)
	if !ok {
		return
	}
	c.Array(length(a))
	for i := range length(a) {
		c.BulkString(a.at(i))
	}
}

// length counts a missing array as empty.
func length(a *array) int {
	if a == nil {
		return 0
	}
	return a.len
}
