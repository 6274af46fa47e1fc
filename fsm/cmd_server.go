package fsm

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// serverCommands are the commands on whole databases.
var serverCommands = []*Command{
	{Read: onRead(dbsize), Reach: SeesAll, Merge: call.MergeSum, Spec: command.Spec{
		Name: "DBSIZE", Arity: 1, Flags: command.ReadOnly | command.Fast, ACL: command.Keyspace,
		Group: "server", Since: "1.0.0", Complexity: "O(1)",
		Summary: "Returns the number of keys in the database.",
		Differs: "In cluster mode, the command counts the keys that `SCAN` covers. While " +
			"one node has taken over another's slots, both nodes count the keys in them. To " +
			"get a correct total, send `CLUSTER COUNTKEYSINSLOT` for each slot to its master in " +
			"`CLUSTER SLOTS`.",
		Tips: []string{"request_policy:all_shards", "response_policy:agg_sum"},
	}},
	{Write: onWrite(flushall), Reach: ChangesAll, Spec: command.Spec{
		Name: "FLUSHALL", Arity: -1, Flags: command.Write, ACL: command.Keyspace | command.Dangerous,
		Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the number of keys in all databases",
		Syntax:  "[ASYNC | SYNC]",
		Summary: "Deletes all keys of all databases.",
		Differs: "In a transaction or script, the RDB file is written after the transaction " +
			"or script ends, and includes its writes. Only the calling client waits for the " +
			"file.\n" +
			"In cluster mode, only the node that received the command writes its RDB file. The " +
			"files of the other nodes keep the keys until their next save point.",
		Tips: []string{"request_policy:all_shards", "response_policy:all_succeeded"},
	}},
	{Write: onWrite(flushdb), Reach: ChangesAll, Spec: command.Spec{
		Name: "FLUSHDB", Arity: -1, Flags: command.Write, ACL: command.Keyspace | command.Dangerous,
		Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the number of keys in the database",
		Syntax:  "[ASYNC | SYNC]",
		Summary: "Deletes all keys of the database.",
		Tips:    []string{"request_policy:all_shards", "response_policy:all_succeeded"},
	}},
	{Write: onWrite(swapdb), Reach: ChangesAll, Spec: command.Spec{
		Name: "SWAPDB", Arity: 3, Flags: command.Write | command.Fast, ACL: command.Keyspace | command.Dangerous,
		Group: "server", Since: "4.0.0", Complexity: "O(N) where N is the number of keys with an expiry, plus a constant for every hash slot",
		Syntax:  "index1 index2",
		Summary: "Exchanges the contents of two databases.",
		Differs: "The command invalidates all keys that clients are tracking. It is refused while " +
			"[leases](leases.md), [captures](changes.md) or [search indexes](search.md) exist. " +
			"[Regions](regions.md) restrict it too.",
	}},
}

// dbsize implements DBSIZE. Keys count until they are deleted, as in Redis:
// expired ones may be among them.
func dbsize(c *frame) { c.Int(int64(c.Database().Len() - c.m.Transfer.foreignKeys(c.DB))) }

// flushdb implements FLUSHDB [ASYNC | SYNC].
//
// Source: Redis 7.0 docs for FLUSHDB. Memory is the garbage collector's
// business, so the two modes are the same.
func flushdb(c *frame) {
	if c.flushMode() {
		c.flush(c.DB)
		catalogKeeper{c.m}.dropIndexes(func(x catalog.Index) bool { return x.DB == c.DB })
		c.m.notifyReplaced()
		c.PropagateAlways()
		c.OK()
	}
}

// flushall implements FLUSHALL [ASYNC | SYNC]; see flushdb.
func flushall(c *frame) {
	if !c.flushMode() {
		return
	}
	for db := range c.m.ks.Databases() {
		c.flush(db)
	}
	catalogKeeper{c.m}.dropIndexes(func(catalog.Index) bool { return true })
	if c.m.flushed != nil {
		*c.m.flushed = true
	}
	c.m.notifyReplaced()
	c.PropagateAlways()
	c.OK()
}

// flushMode checks the option, or writes the error.
func (c *frame) flushMode() bool {
	if validFlush(c.Args) {
		return true
	}
	c.Error(call.ErrSyntax)
	return false
}

func validFlush(args [][]byte) bool {
	return len(args) == 1 || len(args) == 2 && (call.IsWord(args[1], "ASYNC") || call.IsWord(args[1], "SYNC"))
}

// flush empties a database and touches the watches of the keys it held. There
// are no keyspace events for that.
func (c *frame) flush(db int) { c.m.KeyLoans.flushTransferred(db, func() { c.flushOwn(db) }) }

func (c *frame) flushOwn(db int) {
	old := c.m.ks.DB(db)
	if old.Len() == 0 {
		return
	}
	if c.m.Transfer.outgoing != nil {
		c.m.Transfer.outgoing.lose()
	}
	Region{c.m}.noteFlush(db)
	c.m.Waiting.watches.touchDB(db, old, &keyspace.DB{}, c.Time)
	c.m.changed += int64(old.Len())
	if len(c.Args) == 2 && call.IsWord(c.Args[1], "ASYNC") {
		c.m.Stats.LazyFreed.Add(int64(old.Len()))
	}
	c.m.mix(strconv.AppendInt([]byte("flush "), int64(db)<<32|int64(old.Len()), 10))
	captureStreams{c.m.Captures()}.survive(db, func() { c.deleteKeys(db) })
	c.m.Leases().flushed(db, c.m.Transfer.coming())
	c.m.Waiting.touchDB(db, c.m.ks.DB(db))
}

// deleteKeys deletes the keys of a database, except those that are migrating to this shard.
func (c *frame) deleteKeys(db int) {
	if coming := c.m.Transfer.coming(); coming == nil {
		c.m.ks.Flush(db)
	} else { // their keys are still another group's
		var others SlotSet
		others.Add(0, hashslot.Count-1)
		for i := range others {
			others[i] &^= coming[i]
		}
		c.m.Transfer.deleteIn(db, &others, math.MaxInt)
	}
}

// swapdb implements SWAPDB index1 index2.
//
// Source: Redis 7.0 docs for SWAPDB. Sessions keep the number of their database
// and see the other's content from now on.
func swapdb(c *frame) {
	if c.m.slotted {
		c.Error(errSwapCluster)
		return
	}
	a, b, problem := SwapArgs(c.Args, c.m.Databases.number())
	if problem == "" && a != b && !c.m.committed() && swapObstacles(c.m) > 0 {
		problem = ErrSwapRefused
	}
	if problem != "" {
		c.Error(problem)
		return
	}
	c.swap(a, b)
	c.m.changed++
	c.OK()
}

// ErrSwapRefused is the reply to SWAPDB while there are leases, captures or indexes.
const ErrSwapRefused = "ERR SWAPDB is not allowed while leases, captures or indexes exist: release or drop them first"

func swapObstacles(m *Machine) int {
	return m.Leases().servedKeys() + len(m.captures.all) + len(m.catalog.Indexes)
}

var swapObstaclesCommand = &Command{
	Read: onRead(func(c *frame) { c.Int(int64(swapObstacles(c.m))) }), Level: rules.Leases, Forwardable: true,
	Spec: command.Spec{Name: "#NOSWAP", Arity: 1},
}

// SwapObstacles returns an operation that replies with a shard's number of leases, attached keys,
// captures and indexes.
func SwapObstacles() Op {
	return Op{Cmd: swapObstaclesCommand, Args: [][]byte{[]byte(swapObstaclesCommand.Name)}, Slot: -1}
}

// SwapArgs returns the databases that SWAPDB names, or its error.
func SwapArgs(args [][]byte, databases int) (a, b int, problem string) {
	var n [2]int64
	for i, errText := range [...]string{errSwapFirst, errSwapSecond} {
		var ok bool
		n[i], ok = keyspace.ParseInt(args[1+i])
		if !ok || n[i] != int64(int32(n[i])) {
			return 0, 0, errText
		}
	}
	for _, i := range n {
		if i < 0 || i >= int64(databases) {
			return 0, 0, call.ErrDBIndex
		}
	}
	return int(n[0]), int(n[1]), ""
}

// swap exchanges two databases.
func (c *frame) swap(a, b int) {
	if a != b {
		// Marks cannot follow their keys. There are some only if they belong to other shards, or if an
		// interrupted swap of several shards is being completed.
		for _, db := range []int{a, b} {
			c.m.Leases().deleteIn(db)
			captureStreams{c.m.Captures()}.swapping(db)
		}
		dbA, dbB := c.m.ks.DB(a), c.m.ks.DB(b)
		c.m.Waiting.watches.touchDB(a, dbA, dbB, c.Time)
		c.m.Waiting.watches.touchDB(b, dbB, dbA, c.Time)
		c.m.Transfer.callOff() // copies would be those of the other database
		c.m.ks.Swap(a, b)
		c.m.Waiting.touchDB(a, dbB)
		c.m.Waiting.touchDB(b, dbA)
		c.m.notifyReplaced()
	}
}
