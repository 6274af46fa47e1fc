package listcmd

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: slices.Concat(listCommands, listBlockingCommands)}

// Constant words of logged and propagated commands.
var (
	wordLMove     = []byte("LMOVE")
	wordLPop      = []byte("LPOP")
	wordRPop      = []byte("RPOP")
	wordRPopLPush = []byte("RPOPLPUSH")
)

// listCommands are the list commands that never block.
var listCommands = []*call.Command{
	{Write: lpush, Adds: pushAdds, Mutations: lpushMutations, Spec: command.Spec{
		Name: "LPUSH", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "list", Since: "1.0.0", Complexity: "O(N) where N is the number of elements given",
		Syntax:  "key element [element ...]",
		Summary: "Prepends elements to a list, creating the list if needed.",
	}},
	{Write: rpush, Adds: pushAdds, Mutations: rpushMutations, Spec: command.Spec{
		Name: "RPUSH", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "list", Since: "1.0.0", Complexity: "O(N) where N is the number of elements given",
		Syntax:  "key element [element ...]",
		Summary: "Appends elements to a list, creating the list if needed.",
	}},
	{Write: lpushx, Mutations: lpushMutations, Spec: command.Spec{
		Name: "LPUSHX", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "list", Since: "2.2.0", Complexity: "O(N) where N is the number of elements given",
		Syntax:  "key element [element ...]",
		Summary: "Prepends elements to a list only if the list exists.",
	}},
	{Write: rpushx, Mutations: rpushMutations, Spec: command.Spec{
		Name: "RPUSHX", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "list", Since: "2.2.0", Complexity: "O(N) where N is the number of elements given",
		Syntax:  "key element [element ...]",
		Summary: "Appends elements to a list only if the list exists.",
	}},
	{Write: lpop, Mutations: lpopMutations, Spec: command.Spec{
		Name: "LPOP", Arity: -2, Flags: command.Write | command.Fast, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyDelete),
		Group: "list", Since: "1.0.0", Complexity: "O(N) where N is the number of elements returned",
		Syntax:  "key [count]",
		Summary: "Removes and returns the first elements of a list.",
	}},
	{Write: rpop, Mutations: rpopMutations, Spec: command.Spec{
		Name: "RPOP", Arity: -2, Flags: command.Write | command.Fast, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyDelete),
		Group: "list", Since: "1.0.0", Complexity: "O(N) where N is the number of elements returned",
		Syntax:  "key [count]",
		Summary: "Removes and returns the last elements of a list.",
	}},
	{Write: rpoplpush, Extents: moveExtents, Mutations: rpoplpushMutations, Split: splitRpoplpush, Seeks: true, Spec: command.Spec{
		Name: "RPOPLPUSH", Arity: 3, Flags: command.Write | command.DenyOOM, ACL: command.List,
		Deprecated: "6.2.0", ReplacedBy: "`LMOVE` with `RIGHT` and `LEFT`",
		Keys:  moveKeys,
		Group: "list", Since: "1.2.0", Complexity: "O(1)",
		Syntax:  "source destination",
		Summary: "Moves the last element of a list to the front of another and returns it. Superseded by LMOVE.",
	}},
	{Write: lmove, Extents: moveExtents, Mutations: lmoveMutations, Split: splitLmove, Seeks: true, Spec: command.Spec{
		Name: "LMOVE", Arity: 5, Flags: command.Write | command.DenyOOM, ACL: command.List,
		Keys:  moveKeys,
		Group: "list", Since: "6.2.0", Complexity: "O(1)",
		Syntax:  "source destination <LEFT | RIGHT> <LEFT | RIGHT>",
		Summary: "Moves an element from one end of a list to one end of another and returns it.",
	}},
	{Write: lmovem, Extents: multiMoveExtents, Needs: multiMoveNeeds, Allocates: multiMoveBytes, Level: rules.LaterCommands, Seeks: true, Spec: command.Spec{
		Name: "LMOVEM", Arity: -5, Flags: command.Write | command.DenyOOM, ACL: command.List,
		Keys:  moveKeys,
		Group: "list", Since: "8.10.0", Complexity: "O(N) where N is the number of elements moved",
		Syntax:  "source destination <LEFT | RIGHT> <LEFT | RIGHT> [<COUNT count | EXACTLY count> <OBO | BULK>]",
		Summary: "Moves elements from one end of a list to one end of another and returns them.",
	}},
	{Write: lmpop, Extents: call.MultiPopExtents(keyspace.KindList, 1), Seeks: true, Spec: command.Spec{
		Name: "LMPOP", Arity: -4, Flags: command.Write | command.MovableKeys, ACL: command.List,
		Keys: []command.KeySpec{{Flags: command.KeyRW | command.KeyAccess | command.KeyDelete,
			Pos: 1, NumKeys: true, NumPos: 0, FirstKey: 1, Step: 1}},
		Group: "list", Since: "7.0.0", Complexity: "O(N+M) where N is the number of keys and M that of the elements returned",
		Syntax:  "numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
		Summary: "Pops elements from the first non-empty list.",
	}},
	{Read: llen, Spec: command.Spec{
		Name: "LLEN", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "list", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the number of elements of a list.",
	}},
	{Read: lindex, Seeks: true, Spec: command.Spec{
		Name: "LINDEX", Arity: 3, Flags: command.ReadOnly, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "list", Since: "1.0.0", Complexity: "O(N) where N is how far the element is from the nearer end",
		Syntax:  "key index",
		Summary: "Returns the element of a list at an index.",
	}},
	{Read: lrange, Seeks: true, Spec: command.Spec{
		Name: "LRANGE", Arity: 4, Flags: command.ReadOnly, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "list", Since: "1.0.0", Complexity: "O(S+N) where S is how far the first element is from the nearer end and N the number of elements returned",
		Syntax:  "key start stop",
		Summary: "Returns the elements of a list between two indexes.",
	}},
	{Read: lpos, Seeks: true, Spec: command.Spec{
		Name: "LPOS", Arity: -3, Flags: command.ReadOnly, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "list", Since: "6.0.6", Complexity: "O(N) where N is the number of elements compared, at most MAXLEN",
		Syntax:  "key element [RANK rank] [COUNT num-matches] [MAXLEN len]",
		Summary: "Returns the indexes of matching elements in a list.",
	}},
	{Write: lset, Mutations: lsetMutations, Seeks: true, Spec: command.Spec{
		Name: "LSET", Arity: 4, Flags: command.Write | command.DenyOOM, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "list", Since: "1.0.0", Complexity: "O(N) where N is how far the element is from the nearer end",
		Syntax:  "key index element",
		Summary: "Replaces the element of a list at an index.",
	}},
	{Write: linsert, Spec: command.Spec{
		Name: "LINSERT", Arity: 5, Flags: command.Write | command.DenyOOM, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "list", Since: "2.2.0", Complexity: "O(N) where N is the number of elements up to the pivot",
		Syntax:  "key <BEFORE | AFTER> pivot element",
		Summary: "Inserts an element into a list, before or after the first occurrence of another element.",
	}},
	{Write: lrem, Scatter: call.ScattersCount(2), Seeks: true, Spec: command.Spec{
		Name: "LREM", Arity: 4, Flags: command.Write, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyDelete),
		Group: "list", Since: "1.0.0", Complexity: "O(N+M) where N is the length of the list and M the number of elements removed",
		Syntax:  "key count element",
		Summary: "Removes some or all occurrences of a value from a list.",
	}},
	{Write: ltrim, Seeks: true, Spec: command.Spec{
		Name: "LTRIM", Arity: 4, Flags: command.Write, ACL: command.List,
		Keys:  command.FirstArg(command.KeyRW | command.KeyDelete),
		Group: "list", Since: "1.0.0", Complexity: "O(N) where N is the number of elements removed",
		Syntax:  "key start stop",
		Summary: "Keeps the elements of a list between two indexes and removes all others.",
	}},
}

// moveKeys are the keys of commands that move an element from list to list.
var moveKeys = []command.KeySpec{
	{Flags: command.KeyRW | command.KeyAccess | command.KeyDelete, Pos: 1, Step: 1},
	{Flags: command.KeyRW | command.KeyInsert, Pos: 2, Step: 1},
}

// findList is FindKind for a list. It returns nil and true for a missing key.
func findList(c *call.ReadCall, key []byte) (*keyspace.List, bool) {
	return listOf(c.FindKind(key, keyspace.KindList))
}

// modifyList is ModifyKind for a list. Unlike an entry, the list remains valid when other keys
// change.
func modifyList(c *call.WriteCall, key []byte) (*keyspace.List, bool) {
	return listOf(c.ModifyKind(key, keyspace.KindList))
}

func listOf(e *keyspace.Entry, ok bool) (*keyspace.List, bool) {
	if e == nil {
		return nil, ok
	}
	return e.List(), ok
}

// createList puts an empty list at a key. The caller fills it.
func createList(c *call.WriteCall, key []byte) *keyspace.List {
	l := &keyspace.List{}
	c.Put(key, keyspace.NewListValue(l))
	return l
}
