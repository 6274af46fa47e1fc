package zsetcmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/pop"
	"github.com/quorate/quorate/fsm/keyspace"
)

// zsetBlockingCommands are the sorted set commands that can wait for members. See package pop.
var zsetBlockingCommands = []*call.Command{
	{Write: bzpopmin, Extents: call.PopExtents(keyspace.KindZSet), Wait: bzpopWait, Spec: command.Spec{
		Name: "BZPOPMIN", Arity: -3, Flags: command.Write | command.NoScript | command.Blocking | command.Fast, ACL: command.SortedSet,
		Keys:  pop.KeysBeforeTimeout,
		Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) where N is the size of the sorted set",
		Syntax:  "key [key ...] timeout",
		Summary: "Pops the lowest-scoring member of the first non-empty sorted set, blocking until one is available.",
	}},
	{Write: bzpopmax, Extents: call.PopExtents(keyspace.KindZSet), Wait: bzpopWait, Spec: command.Spec{
		Name: "BZPOPMAX", Arity: -3, Flags: command.Write | command.NoScript | command.Blocking | command.Fast, ACL: command.SortedSet,
		Keys:  pop.KeysBeforeTimeout,
		Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) where N is the size of the sorted set",
		Syntax:  "key [key ...] timeout",
		Summary: "Pops the highest-scoring member of the first non-empty sorted set, blocking until one is available.",
	}},
	{Write: bzmpop, Scatter: call.ScattersCount(1), Extents: call.MultiPopExtents(keyspace.KindZSet, 2), Wait: bzmpopWait, Seeks: true, Spec: command.Spec{
		Name: "BZMPOP", Arity: -5, Flags: command.Write | command.Blocking | command.MovableKeys, ACL: command.SortedSet,
		Keys: []command.KeySpec{{Flags: command.KeyRW | command.KeyAccess | command.KeyDelete,
			Pos: 2, NumKeys: true, NumPos: 0, FirstKey: 1, Step: 1}},
		Group: "sorted-set", Since: "7.0.0", Complexity: "O(K+M*log(N)) where K is the number of keys, N the size of the sorted set and M the number of members removed",
		Syntax:  "timeout numkeys key [key ...] <MIN | MAX> [COUNT count]",
		Summary: "Pops members from the first non-empty sorted set, blocking until one is available.",
	}},
}

func bzpopWait(c *call.ReadCall) (call.Wait, bool) { return pop.OneWait(c, keyspace.KindZSet) }

// bzpopmin implements BZPOPMIN key [key ...] timeout.
func bzpopmin(c *call.WriteCall) { blockingPopOne(c, false) }

// bzpopmax implements BZPOPMAX key [key ...] timeout.
func bzpopmax(c *call.WriteCall) { blockingPopOne(c, true) }

// blockingPopOne implements BZPOPMIN and BZPOPMAX. Reply: the key, the member and its score, or a
// null array.
//
// Source: Redis 7.0 docs for BZPOPMIN.
func blockingPopOne(c *call.WriteCall, highest bool) {
	pop.OneOrBlock(c, keyspace.KindZSet, func(key []byte) bool {
		z, ok := modifyZSet(c, key)
		if !ok || z == nil {
			return !ok
		}
		c.Array(3)
		c.Bulk(key)
		popMembers(c, key, z, 1, highest, false)
		c.Propagate(zpopName(highest), key)
		return true
	})
}

func bzmpopWait(c *call.ReadCall) (call.Wait, bool) { return pop.ManyWait(c, keyspace.KindZSet) }

// bzmpop implements BZMPOP timeout numkeys key [key ...] MIN|MAX [COUNT count].
//
// Source: Redis 7.0 docs for BZMPOP. Reply: as for ZMPOP.
func bzmpop(c *call.WriteCall) { pop.FirstOrBlock(c, keyspace.KindZSet, takeMembers) }
