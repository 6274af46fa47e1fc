package setcmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: setCommands}

// Constant words of logged and propagated commands.
var (
	wordDel = []byte("DEL")
)

// setCommands is the table of the set commands.
var setCommands = []*call.Command{
	{Write: sadd, Spec: command.Spec{
		Name: "SADD", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRW | command.KeyInsert),
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the number of members given",
		Syntax:  "key member [member ...]",
		Summary: "Adds members to a set.",
	}},
	{Write: srem, Mutations: sremMutations, Spec: command.Spec{
		Name: "SREM", Arity: -3, Flags: command.Write | command.Fast, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRW | command.KeyDelete),
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the number of members given",
		Syntax:  "key member [member ...]",
		Summary: "Removes members from a set, and deletes the key if no members remain.",
	}},
	{Read: sismember, Spec: command.Spec{
		Name: "SISMEMBER", Arity: 3, Flags: command.ReadOnly | command.Fast, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "set", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key member",
		Summary: "Returns whether a value is a member of a set.",
	}},
	{Read: smismember, Spec: command.Spec{
		Name: "SMISMEMBER", Arity: -3, Flags: command.ReadOnly | command.Fast, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "6.2.0", Complexity: "O(N) where N is the number of members asked about",
		Syntax:  "key member [member ...]",
		Summary: "Returns whether each of several values is a member of a set.",
	}},
	{Read: scard, Spec: command.Spec{
		Name: "SCARD", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "set", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Counts the members of a set.",
	}},
	{Read: smembers, Spec: command.Spec{
		Name: "SMEMBERS", Arity: 2, Flags: command.ReadOnly, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the number of members of the set",
		Syntax:  "key",
		Summary: "Returns all members of a set.",
		Tips:    []string{"nondeterministic_output_order"},
	}},
	{Write: smove, Extents: smoveExtents, Mutations: smoveMutations, Split: splitSmove, Grows: true, Spec: command.Spec{
		Name: "SMOVE", Arity: 4, Flags: command.Write | command.Fast, ACL: command.Set,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyAccess | command.KeyDelete, Pos: 1, Step: 1},
			{Flags: command.KeyRW | command.KeyInsert, Pos: 2, Step: 1},
		},
		Group: "set", Since: "1.0.0", Complexity: "O(1)",
		Syntax:  "source destination member",
		Summary: "Moves a member from one set to another.",
	}},
	{Write: spop, Scatter: call.ScattersCount(1), Spec: command.Spec{
		Name: "SPOP", Arity: -2, Flags: command.Write | command.Fast, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyDelete),
		Group: "set", Since: "1.0.0", Complexity: "O(1), with a count O(N) where N is the count",
		Syntax:  "key [count]",
		Summary: "Removes and returns random members of a set.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Read: srandmember, Seeks: true, Spec: command.Spec{
		Name: "SRANDMEMBER", Arity: -2, Flags: command.ReadOnly, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "1.0.0", Complexity: "O(1), with a count O(N) where N is the count without its sign",
		Syntax:  "key [count]",
		Summary: "Returns random members of a set.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Read: sscan, Seeks: true, Spec: command.Spec{
		Name: "SSCAN", Arity: -3, Flags: command.ReadOnly, ACL: command.Set,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "2.8.0", Complexity: "O(1) a call, O(N) for a whole walk where N is the number of members of the set",
		Syntax:  "key cursor [MATCH pattern] [COUNT count]",
		Summary: "Iterates over the members of a set.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Read: sinter, Needs: call.CopyNeeds, Allocates: call.IntersectionBytes, Spec: command.Spec{
		Name: "SINTER", Arity: -2, Flags: command.ReadOnly, ACL: command.Set,
		Keys:  command.AllArgs(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "1.0.0", Complexity: "O(N*M) where N is the size of the smallest set and M the number of sets",
		Syntax:  "key [key ...]",
		Summary: "Returns the intersection of sets.",
		Tips:    []string{"nondeterministic_output_order"},
	}},
	{Read: sunion, Needs: call.CopyNeeds, Allocates: call.UnionBytes, Spec: command.Spec{
		Name: "SUNION", Arity: -2, Flags: command.ReadOnly, ACL: command.Set,
		Keys:  command.AllArgs(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the size of all sets together",
		Syntax:  "key [key ...]",
		Summary: "Returns the union of sets.",
		Tips:    []string{"nondeterministic_output_order"},
	}},
	{Read: sdiff, Needs: call.CopyNeeds, Allocates: call.DifferenceBytes, Spec: command.Spec{
		Name: "SDIFF", Arity: -2, Flags: command.ReadOnly, ACL: command.Set,
		Keys:  command.AllArgs(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the size of all sets together",
		Syntax:  "key [key ...]",
		Summary: "Returns the difference between the first set and the other sets.",
		Tips:    []string{"nondeterministic_output_order"},
	}},
	{Write: sinterstore, Needs: call.CopyNeeds, Allocates: call.IntersectionBytes, Spec: command.Spec{
		Name: "SINTERSTORE", Arity: -3, Flags: command.Write | command.DenyOOM, ACL: command.Set,
		Keys: []command.KeySpec{
			{Flags: command.KeyRW | command.KeyUpdate, Pos: 1, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Pos: 2, Last: -1, Step: 1},
		},
		Group: "set", Since: "1.0.0", Complexity: "O(N*M) where N is the size of the smallest set and M the number of sets",
		Syntax:  "destination key [key ...]",
		Summary: "Stores the intersection of sets.",
	}},
	{Write: sunionstore, Needs: call.CopyNeeds, Allocates: call.UnionBytes, Spec: command.Spec{
		Name: "SUNIONSTORE", Arity: -3, Flags: command.Write | command.DenyOOM, ACL: command.Set,
		Keys: []command.KeySpec{
			{Flags: command.KeyOW | command.KeyUpdate, Pos: 1, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Pos: 2, Last: -1, Step: 1},
		},
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the size of all sets together",
		Syntax:  "destination key [key ...]",
		Summary: "Stores the union of sets.",
	}},
	{Write: sdiffstore, Needs: call.CopyNeeds, Allocates: call.DifferenceBytes, Spec: command.Spec{
		Name: "SDIFFSTORE", Arity: -3, Flags: command.Write | command.DenyOOM, ACL: command.Set,
		Keys: []command.KeySpec{
			{Flags: command.KeyOW | command.KeyUpdate, Pos: 1, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Pos: 2, Last: -1, Step: 1},
		},
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the size of all sets together",
		Syntax:  "destination key [key ...]",
		Summary: "Stores the difference between the first set and the other sets.",
	}},
	{Read: sintercard, Spec: command.Spec{
		Name: "SINTERCARD", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, ACL: command.Set,
		Keys: []command.KeySpec{
			{Flags: command.KeyRO | command.KeyAccess, Pos: 1, NumKeys: true, FirstKey: 1, Step: 1},
		},
		Group: "set", Since: "7.0.0", Complexity: "O(N*M) where N is the size of the smallest set and M the number of sets",
		Syntax:  "numkeys key [key ...] [LIMIT limit]",
		Summary: "Counts the members of the intersection of sets, optionally up to a limit.",
	}},
	{Read: sunioncard, Needs: call.CopyNeeds, Allocates: call.UnionBytes, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "SUNIONCARD", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, ACL: command.Set,
		Keys:  call.CountedKeys(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "8.10.0", Complexity: "O(N) where N is the size of all sets together",
		Syntax:  "numkeys key [key ...] [APPROX] [LIMIT limit]",
		Summary: "Counts or estimates the members of the union of sets, optionally up to a limit.",
	}},
	{Read: sdiffcard, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "SDIFFCARD", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, ACL: command.Set,
		Keys:  call.CountedKeys(command.KeyRO | command.KeyAccess),
		Group: "set", Since: "8.10.0", Complexity: "O(N*M) where N is the size of the first set and M the number of sets",
		Syntax:  "numkeys key [key ...] [LIMIT limit]",
		Summary: "Counts the members of the difference of sets, optionally up to a limit.",
	}},
}

// emptySet represents a missing key in reads. It must not be changed.
var emptySet keyspace.Set

// readSet returns the set at key, an empty one if the key is missing, or false if it has written
// WRONGTYPE.
func readSet(c *call.ReadCall, key []byte) (*keyspace.Set, bool) {
	e, ok := c.FindKind(key, keyspace.KindSet)
	if e == nil {
		return &emptySet, ok
	}
	return e.Set(), true
}

// replySet replies with all members as a set, or as an array in RESP2.
func replySet(c *call.Request, s *keyspace.Set) {
	c.Set(s.Len())
	s.Each(func(member []byte) bool {
		c.Bulk(member)
		return true
	})
}

// sadd implements SADD key member [member ...]. Reply: the number of members
// that are new.
//
// Source: Redis 7.0 docs for SADD.
func sadd(c *call.WriteCall) {
	key := c.Args[1]
	e, ok := c.ModifyKind(key, keyspace.KindSet)
	if !ok {
		return
	}
	s := &keyspace.Set{}
	if e != nil {
		s = e.Set()
	} else {
		c.Put(key, keyspace.NewSetValue(s))
	}
	added := 0
	for _, member := range c.Args[2:] {
		if s.Add(member, c.Limits()) {
			added++
		}
	}
	// Record existing members too, because another region may remove them concurrently.
	if c.RecordsMutations() {
		c.Record(key, converge.Put(keyspace.KindSet, c.Args[2:]...))
	}
	if added > 0 {
		c.Changed('s', "sadd", key)
		c.AddChanges(added - 1)
	}
	c.Int(int64(added))
}

// srem implements SREM key member [member ...]. Reply: the number of removed members.
func srem(c *call.WriteCall) {
	key := c.Args[1]
	e, ok := c.ModifyKind(key, keyspace.KindSet)
	if !ok {
		return
	}
	removed := 0
	if e != nil {
		s := e.Set()
		for _, member := range c.Args[2:] {
			if s.Remove(member) {
				removed++
			}
		}
		if removed > 0 {
			c.Shrunk('s', "srem", key, s.Len())
			c.AddChanges(removed - 1)
		}
	}
	c.Int(int64(removed))
}

// sismember implements SISMEMBER key member.
func sismember(c *call.ReadCall) {
	if s, ok := readSet(c, c.Args[1]); ok {
		c.Bool(s.Contains(c.Args[2]))
	}
}

// smismember implements SMISMEMBER key member [member ...]. Reply: 1 or 0 for
// each.
func smismember(c *call.ReadCall) {
	s, ok := readSet(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		c.Bool(s.Contains(member))
	}
}

// scard implements SCARD key. A missing key has no members.
func scard(c *call.ReadCall) {
	if s, ok := readSet(c, c.Args[1]); ok {
		c.Int(int64(s.Len()))
	}
}

// smembers implements SMEMBERS key.
func smembers(c *call.ReadCall) {
	if s, ok := readSet(c, c.Args[1]); ok {
		replySet(&c.Request, s)
	}
}

func smoveExtents(args [][]byte) []call.Extent {
	return []call.Extent{{Key: args[1], Kind: keyspace.KindSet, Member: args[3]}, {Key: args[2], Kind: keyspace.KindSet, Member: args[3]}}
}

// smove implements SMOVE source destination member. Reply: 1 if it was moved, 0
// if source doesn't have it.
//
// Source: Redis 7.0 docs for SMOVE. The member leaves source even if destination
// has it already; a destination of the wrong type only matters if source exists.
func smove(c *call.WriteCall) {
	from, to, member := c.Args[1], c.Args[2], c.Args[3]
	e := c.Modify(from)
	if e == nil {
		c.Modify(to) // Delete the destination if it has expired.
		c.Int(0)
		return
	}
	v := e.Value // e itself may move when an expired destination is deleted
	dest := c.Modify(to)
	if v.Kind() != keyspace.KindSet || dest != nil && dest.Kind() != keyspace.KindSet {
		c.Error(call.ErrWrongType)
		return
	}
	source, target := v.Set(), &keyspace.Set{}
	if dest != nil {
		target = dest.Set()
	}
	switch {
	case source == target:
		c.Bool(source.Contains(member))
		return
	case !source.Remove(member):
		c.Int(0)
		return
	}
	c.Shrunk('s', "srem", from, source.Len())
	if dest == nil {
		c.Put(to, keyspace.NewSetValue(target))
	}
	if target.Add(member, c.Limits()) {
		c.Changed('s', "sadd", to)
	}
	c.Int(1)
}

// sscan implements SSCAN key cursor [MATCH pattern] [COUNT count]. Reply: the next cursor (see
// keyspace.Set.Scan), and members. For a missing key, the options are ignored and the result is
// empty.
//
// Source: Redis 7.0 docs for SCAN.
func sscan(c *call.ReadCall) {
	cursor, ok := c.ScanCursor(2)
	if !ok {
		return
	}
	s, ok := readSet(c, c.Args[1])
	if !ok {
		return
	}
	mark := c.Mark()
	if s.Len() == 0 {
		c.InsertScan(mark, 0, 0)
		return
	}
	o, ok := c.ScanOptions(3, "")
	if !ok {
		return
	}
	n := 0
	next := s.Scan(cursor, o.Count, func(member []byte) {
		if c.Scanned(1 + int64(len(member))/64); o.Matches(member) {
			c.Bulk(member)
			n++
		}
	})
	c.InsertScan(mark, next, n)
}
