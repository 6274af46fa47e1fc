package zsetcmd

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: slices.Concat(zsetCommands, geoCommands, zsetBlockingCommands)}

// Constant words of logged and propagated commands.
var (
	wordZPopMax = []byte("ZPOPMAX")
	wordZPopMin = []byte("ZPOPMIN")
)

// storedCountedKeys describes the arguments destination numkeys key [key ...].
var storedCountedKeys = []command.KeySpec{
	{Flags: command.KeyOW | command.KeyUpdate, Pos: 1, Step: 1},
	{Flags: command.KeyRO | command.KeyAccess, Pos: 2, NumKeys: true, FirstKey: 1, Step: 1},
}

// zsetCommands are the sorted set commands that never block.
var zsetCommands = []*call.Command{
	{Write: zadd, Adds: zaddAdds, InPlace: zaddInPlace, Spec: command.Spec{
		Name: "ZADD", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRW | command.KeyUpdate),
		Group: "sorted-set", Since: "1.2.0", Complexity: "O(log(N)) for each member, where N is the size of the sorted set",
		Syntax:  "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]",
		Summary: "Adds members to a sorted set or updates their scores, optionally under a condition.",
	}},
	{Write: zincrby, InPlace: zincrbyInPlace, Spec: command.Spec{
		Name: "ZINCRBY", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyUpdate),
		Group: "sorted-set", Since: "1.2.0", Complexity: "O(log(N)) where N is the size of the sorted set",
		Syntax:  "key increment member",
		Summary: "Adds a number to the score of a member of a sorted set; a missing member counts as 0.",
	}},
	{Write: zrem, Mutations: zremMutations, Spec: command.Spec{
		Name: "ZREM", Arity: -3, Flags: command.Write | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRW | command.KeyDelete),
		Group: "sorted-set", Since: "1.2.0", Complexity: "O(M*log(N)) where N is the size of the sorted set and M the number of members to remove",
		Syntax:  "key member [member ...]",
		Summary: "Removes members from a sorted set.",
	}},
	{Read: zcard, Spec: command.Spec{
		Name: "ZCARD", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO),
		Group: "sorted-set", Since: "1.2.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Returns the number of members of a sorted set.",
	}},
	{Read: zscore, Spec: command.Spec{
		Name: "ZSCORE", Arity: 3, Flags: command.ReadOnly | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "1.2.0", Complexity: "O(1)",
		Syntax:  "key member",
		Summary: "Returns the score of a member of a sorted set.",
	}},
	{Read: zmscore, Spec: command.Spec{
		Name: "ZMSCORE", Arity: -3, Flags: command.ReadOnly | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "6.2.0", Complexity: "O(N) where N is the number of members asked for",
		Syntax:  "key member [member ...]",
		Summary: "Returns the scores of several members of a sorted set.",
	}},
	{Read: zrank, Options: []call.Option{rankWithScore}, Spec: command.Spec{
		Name: "ZRANK", Arity: 3, Also: 4, Flags: command.ReadOnly | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "2.0.0", Complexity: "O(log(N)) where N is the size of the sorted set",
		Syntax:  "key member [WITHSCORE]",
		Summary: "Returns the rank of a member of a sorted set, counted from the lowest score, and optionally its score.",
	}},
	{Read: zrevrank, Options: []call.Option{rankWithScore}, Spec: command.Spec{
		Name: "ZREVRANK", Arity: 3, Also: 4, Flags: command.ReadOnly | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "2.0.0", Complexity: "O(log(N)) where N is the size of the sorted set",
		Syntax:  "key member [WITHSCORE]",
		Summary: "Returns the rank of a member of a sorted set, counted from the highest score, and optionally its score.",
	}},
	{Read: zcount, Spec: command.Spec{
		Name: "ZCOUNT", Arity: 4, Flags: command.ReadOnly | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "2.0.0", Complexity: "O(log(N)) where N is the size of the sorted set",
		Syntax:  "key min max",
		Summary: "Counts the members of a sorted set whose scores lie in a range.",
	}},
	{Read: zlexcount, Spec: command.Spec{
		Name: "ZLEXCOUNT", Arity: 4, Flags: command.ReadOnly | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "2.8.9", Complexity: "O(log(N)) where N is the size of the sorted set",
		Syntax:  "key min max",
		Summary: "Counts the members of a sorted set in a lexicographical range, if all scores are equal.",
	}},
	{Read: zrange, Seeks: true, Spec: command.Spec{
		Name: "ZRANGE", Arity: -4, Flags: command.ReadOnly, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "1.2.0", Complexity: "O(log(N)+M) where N is the size of the sorted set and M the number of members returned",
		Syntax:  "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
		Summary: "Returns a range of members of a sorted set, by rank, score or lexicographical order.",
	}},
	{Write: zrangestore, Needs: call.CopyNeeds, Allocates: rangeBytes, Spec: command.Spec{
		Name: "ZRANGESTORE", Arity: -5, Flags: command.Write | command.DenyOOM, ACL: command.SortedSet,
		Keys: []command.KeySpec{
			{Flags: command.KeyOW | command.KeyUpdate, Pos: 1, Step: 1},
			{Flags: command.KeyRO | command.KeyAccess, Pos: 2, Step: 1},
		},
		Group: "sorted-set", Since: "6.2.0", Complexity: "O(log(N)+M) where N is the size of the sorted set and M the number of members stored",
		Syntax:  "dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]",
		Summary: "Stores a range of members of a sorted set, by rank, score or lexicographical order, at another key.",
	}},
	{Read: zrevrange, Seeks: true, Spec: command.Spec{
		Name: "ZREVRANGE", Arity: -4, Flags: command.ReadOnly, ACL: command.SortedSet,
		Deprecated: "6.2.0", ReplacedBy: "`ZRANGE` with `REV`",
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "1.2.0", Complexity: "O(log(N)+M) where N is the size of the sorted set and M the number of members returned",
		Syntax:  "key start stop [WITHSCORES]",
		Summary: "Returns the members of a sorted set in a range of ranks, highest score first.",
	}},
	{Read: zrangebyscore, Seeks: true, Spec: command.Spec{
		Name: "ZRANGEBYSCORE", Arity: -4, Flags: command.ReadOnly, ACL: command.SortedSet,
		Deprecated: "6.2.0", ReplacedBy: "`ZRANGE` with `BYSCORE`",
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "1.0.5", Complexity: "O(log(N)+M) where N is the size of the sorted set and M the number of members returned",
		Syntax:  "key min max [WITHSCORES] [LIMIT offset count]",
		Summary: "Returns the members of a sorted set in a range of scores.",
	}},
	{Read: zrevrangebyscore, Seeks: true, Spec: command.Spec{
		Name: "ZREVRANGEBYSCORE", Arity: -4, Flags: command.ReadOnly, ACL: command.SortedSet,
		Deprecated: "6.2.0", ReplacedBy: "`ZRANGE` with `REV` and `BYSCORE`",
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "2.2.0", Complexity: "O(log(N)+M) where N is the size of the sorted set and M the number of members returned",
		Syntax:  "key max min [WITHSCORES] [LIMIT offset count]",
		Summary: "Returns the members of a sorted set in a range of scores, the highest score first.",
	}},
	{Read: zrangebylex, Seeks: true, Spec: command.Spec{
		Name: "ZRANGEBYLEX", Arity: -4, Flags: command.ReadOnly, ACL: command.SortedSet,
		Deprecated: "6.2.0", ReplacedBy: "`ZRANGE` with `BYLEX`",
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "2.8.9", Complexity: "O(log(N)+M) where N is the size of the sorted set and M the number of members returned",
		Syntax:  "key min max [LIMIT offset count]",
		Summary: "Returns the members of a sorted set in a lexicographical range, if all scores are equal.",
		Differs: "If the scores differ, the result is unspecified, as in Redis, but it is " +
			"the same on every replica.",
	}},
	{Read: zrevrangebylex, Seeks: true, Spec: command.Spec{
		Name: "ZREVRANGEBYLEX", Arity: -4, Flags: command.ReadOnly, ACL: command.SortedSet,
		Deprecated: "6.2.0", ReplacedBy: "`ZRANGE` with `REV` and `BYLEX`",
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "2.8.9", Complexity: "O(log(N)+M) where N is the size of the sorted set and M the number of members returned",
		Syntax:  "key max min [LIMIT offset count]",
		Summary: "Returns the members of a sorted set in a lexicographical range, in reverse order, if all scores are equal.",
	}},
	{Write: zremrangebyrank, Scatter: call.ScattersAll, Seeks: true, Spec: command.Spec{
		Name: "ZREMRANGEBYRANK", Arity: 4, Flags: command.Write, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRW | command.KeyDelete),
		Group: "sorted-set", Since: "2.0.0", Complexity: "O(log(N)+M*log(N)) where N is the size of the sorted set and M the number of members removed",
		Syntax:  "key start stop",
		Summary: "Removes the members of a sorted set in a range of ranks.",
	}},
	{Write: zremrangebyscore, Scatter: call.ScattersAll, Seeks: true, Spec: command.Spec{
		Name: "ZREMRANGEBYSCORE", Arity: 4, Flags: command.Write, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRW | command.KeyDelete),
		Group: "sorted-set", Since: "1.2.0", Complexity: "O(log(N)+M*log(N)) where N is the size of the sorted set and M the number of members removed",
		Syntax:  "key min max",
		Summary: "Removes the members of a sorted set in a range of scores.",
	}},
	{Write: zremrangebylex, Scatter: call.ScattersAll, Seeks: true, Spec: command.Spec{
		Name: "ZREMRANGEBYLEX", Arity: 4, Flags: command.Write, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRW | command.KeyDelete),
		Group: "sorted-set", Since: "2.8.9", Complexity: "O(log(N)+M*log(N)) where N is the size of the sorted set and M the number of members removed",
		Syntax:  "key min max",
		Summary: "Removes the members of a sorted set in a lexicographical range, if all scores are equal.",
	}},
	{Write: zpopmin, Scatter: call.ScattersCount(1), Spec: command.Spec{
		Name: "ZPOPMIN", Arity: -2, Flags: command.Write | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyDelete),
		Group: "sorted-set", Since: "5.0.0", Complexity: "O(M*log(N)) where N is the size of the sorted set and M the number of members removed",
		Syntax:  "key [count]",
		Summary: "Removes the members with the lowest scores from a sorted set and returns them.",
	}},
	{Write: zpopmax, Scatter: call.ScattersCount(1), Spec: command.Spec{
		Name: "ZPOPMAX", Arity: -2, Flags: command.Write | command.Fast, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRW | command.KeyAccess | command.KeyDelete),
		Group: "sorted-set", Since: "5.0.0", Complexity: "O(M*log(N)) where N is the size of the sorted set and M the number of members removed",
		Syntax:  "key [count]",
		Summary: "Removes the members with the highest scores from a sorted set and returns them.",
	}},
	{Write: zmpop, Scatter: call.ScattersCount(1), Extents: call.MultiPopExtents(keyspace.KindZSet, 1), Seeks: true, Spec: command.Spec{
		Name: "ZMPOP", Arity: -4, Flags: command.Write | command.MovableKeys, ACL: command.SortedSet,
		Keys:  call.CountedKeys(command.KeyRW | command.KeyAccess | command.KeyDelete),
		Group: "sorted-set", Since: "7.0.0", Complexity: "O(K+M*log(N)) where K is the number of keys, N the size of the sorted set and M the number of members removed",
		Syntax:  "numkeys key [key ...] <MIN | MAX> [COUNT count]",
		Summary: "Pops members from the first non-empty sorted set.",
	}},
	{Read: zrandmember, Allocates: sampleBytes, Seeks: true, Spec: command.Spec{
		Name: "ZRANDMEMBER", Arity: -2, Flags: command.ReadOnly, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "6.2.0", Complexity: "O(M*log(N)) where N is the size of the sorted set and M the number of members returned",
		Syntax:  "key [count [WITHSCORES]]",
		Summary: "Returns random members of a sorted set.",
		Differs: "The command fails with `value is out of range` if the reply would exceed " +
			"64 MiB, which can happen with a large negative count.",
		Tips: []string{"nondeterministic_output"},
	}},
	{Read: zscan, Options: []call.Option{call.LoneScanOption("NOSCORES")}, Seeks: true, Spec: command.Spec{
		Name: "ZSCAN", Arity: -3, Flags: command.ReadOnly, ACL: command.SortedSet,
		Keys:  command.FirstArg(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "2.8.0", Complexity: "O(1) a call, O(N) for a whole walk where N is the size of the sorted set",
		Syntax:  "key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
		Summary: "Iterates over the members and scores of a sorted set.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Read: zunion, Needs: call.CopyNeeds, Allocates: call.UnionBytes, Options: []call.Option{aggregateCount(1)}, Spec: command.Spec{
		Name: "ZUNION", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, ACL: command.SortedSet,
		Keys:  call.CountedKeys(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "6.2.0", Complexity: "O(N+M*log(M)) where N is the sum of the sizes of the inputs and M the size of the result",
		Syntax:  "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>] [WITHSCORES]",
		Summary: "Returns the union of sorted sets or sets.",
	}},
	{Read: zinter, Needs: call.CopyNeeds, Allocates: call.IntersectionBytes, Options: []call.Option{aggregateCount(1)}, Spec: command.Spec{
		Name: "ZINTER", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, ACL: command.SortedSet,
		Keys:  call.CountedKeys(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "6.2.0", Complexity: "O(N*K+M*log(M)) where N is the size of the smallest input, K the number of inputs and M the size of the result",
		Syntax:  "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>] [WITHSCORES]",
		Summary: "Returns the intersection of sorted sets or sets.",
	}},
	{Read: zdiff, Needs: call.CopyNeeds, Allocates: call.DifferenceBytes, Spec: command.Spec{
		Name: "ZDIFF", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, ACL: command.SortedSet,
		Keys:  call.CountedKeys(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "6.2.0", Complexity: "O(N*K+M*log(M)) where N is the size of the first input, K the number of inputs and M the size of the result",
		Syntax:  "numkeys key [key ...] [WITHSCORES]",
		Summary: "Returns the difference between the first sorted set or set and the others.",
	}},
	{Write: zunionstore, Needs: call.CopyNeeds, Allocates: call.UnionBytes, Options: []call.Option{aggregateCount(2)}, Spec: command.Spec{
		Name: "ZUNIONSTORE", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, ACL: command.SortedSet,
		Keys:  storedCountedKeys,
		Group: "sorted-set", Since: "2.0.0", Complexity: "O(N+M*log(M)) where N is the sum of the sizes of the inputs and M the size of the result",
		Syntax:  "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>]",
		Summary: "Stores the union of sorted sets or sets.",
	}},
	{Write: zinterstore, Needs: call.CopyNeeds, Allocates: call.IntersectionBytes, Options: []call.Option{aggregateCount(2)}, Spec: command.Spec{
		Name: "ZINTERSTORE", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, ACL: command.SortedSet,
		Keys:  storedCountedKeys,
		Group: "sorted-set", Since: "2.0.0", Complexity: "O(N*K+M*log(M)) where N is the size of the smallest input, K the number of inputs and M the size of the result",
		Syntax:  "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>]",
		Summary: "Stores the intersection of sorted sets or sets.",
	}},
	{Write: zdiffstore, Needs: call.CopyNeeds, Allocates: call.DifferenceBytes, Spec: command.Spec{
		Name: "ZDIFFSTORE", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, ACL: command.SortedSet,
		Keys:  storedCountedKeys,
		Group: "sorted-set", Since: "6.2.0", Complexity: "O(N*K+M*log(M)) where N is the size of the first input, K the number of inputs and M the size of the result",
		Syntax:  "destination numkeys key [key ...]",
		Summary: "Stores the difference between the first sorted set or set and the others.",
	}},
	{Read: zintercard, Spec: command.Spec{
		Name: "ZINTERCARD", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, ACL: command.SortedSet,
		Keys:  call.CountedKeys(command.KeyRO | command.KeyAccess),
		Group: "sorted-set", Since: "7.0.0", Complexity: "O(N*K) where N is the size of the smallest input and K the number of inputs",
		Syntax:  "numkeys key [key ...] [LIMIT limit]",
		Summary: "Counts the members of the intersection of sorted sets or sets, optionally up to a limit.",
	}},
}
