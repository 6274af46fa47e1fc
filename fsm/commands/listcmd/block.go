package listcmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/pop"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// listBlockingCommands are the list commands that can wait for elements.
var listBlockingCommands = []*call.Command{
	{Write: blpop, Extents: call.PopExtents(keyspace.KindList), Wait: blpopWait, Seeks: true, Spec: command.Spec{
		Name: "BLPOP", Arity: -3, Flags: command.Write | command.NoScript | command.Blocking, ACL: command.List,
		Keys:  pop.KeysBeforeTimeout,
		Group: "list", Since: "2.0.0", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key [key ...] timeout",
		Summary: "Pops the first element of the first non-empty list, blocking until one is available.",
	}},
	{Write: brpop, Extents: call.PopExtents(keyspace.KindList), Wait: blpopWait, Seeks: true, Spec: command.Spec{
		Name: "BRPOP", Arity: -3, Flags: command.Write | command.NoScript | command.Blocking, ACL: command.List,
		Keys:  pop.KeysBeforeTimeout,
		Group: "list", Since: "2.0.0", Complexity: "O(N) where N is the number of keys",
		Syntax:  "key [key ...] timeout",
		Summary: "Pops the last element of the first non-empty list, blocking until one is available.",
	}},
	{Write: brpoplpush, Extents: moveExtents, Wait: brpoplpushWait, Seeks: true, Spec: command.Spec{
		Name: "BRPOPLPUSH", Arity: 4, Flags: command.Write | command.DenyOOM | command.NoScript | command.Blocking, ACL: command.List,
		Deprecated: "6.2.0", ReplacedBy: "`BLMOVE` with `RIGHT` and `LEFT`",
		Keys:  moveKeys,
		Group: "list", Since: "2.2.0", Complexity: "O(1)",
		Syntax:  "source destination timeout",
		Summary: "Moves the last element of a list to the front of another and returns it, blocking until one is available. Superseded by BLMOVE.",
	}},
	{Write: blmove, Extents: moveExtents, Wait: blmoveWait, Seeks: true, Spec: command.Spec{
		Name: "BLMOVE", Arity: 6, Flags: command.Write | command.DenyOOM | command.NoScript | command.Blocking, ACL: command.List,
		Keys:  moveKeys,
		Group: "list", Since: "6.2.0", Complexity: "O(1)",
		Syntax:  "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout",
		Summary: "Moves an element from one end of a list to one end of another and returns it, blocking until one is available.",
	}},
	{Write: blmovem, Extents: multiMoveExtents, Wait: blmovemWait, Needs: multiMoveNeeds, Allocates: multiMoveBytes, Level: rules.LaterCommands, Seeks: true, Spec: command.Spec{
		Name: "BLMOVEM", Arity: -6, Flags: command.Write | command.DenyOOM | command.Blocking, ACL: command.List,
		Keys:  moveKeys,
		Group: "list", Since: "8.10.0", Complexity: "O(N) where N is the number of elements moved",
		Syntax:  "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout [<COUNT count | EXACTLY count> <OBO | BULK>]",
		Summary: "Moves elements from one end of a list to one end of another and returns them, blocking until enough are available.",
	}},
	{Write: blmpop, Extents: call.MultiPopExtents(keyspace.KindList, 2), Wait: blmpopWait, Seeks: true, Spec: command.Spec{
		Name: "BLMPOP", Arity: -5, Flags: command.Write | command.Blocking | command.MovableKeys, ACL: command.List,
		Keys: []command.KeySpec{{Flags: command.KeyRW | command.KeyAccess | command.KeyDelete,
			Pos: 2, NumKeys: true, NumPos: 0, FirstKey: 1, Step: 1}},
		Group: "list", Since: "7.0.0", Complexity: "O(N+M) where N is the number of keys and M that of the elements returned",
		Syntax:  "timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
		Summary: "Pops elements from the first non-empty list, blocking until one is available.",
	}},
}

func blpopWait(c *call.ReadCall) (call.Wait, bool) { return pop.OneWait(c, keyspace.KindList) }

// blpop implements BLPOP key [key ...] timeout.
func blpop(c *call.WriteCall) { blockingPop(c, leftEnd) }

// brpop implements BRPOP key [key ...] timeout.
func brpop(c *call.WriteCall) { blockingPop(c, rightEnd) }

// blockingPop implements BLPOP and BRPOP. Reply: the key and the element, or a null array. A key of
// another type is an error, unless an earlier key holds a list.
//
// Source: Redis 7.0 docs for BLPOP.
func blockingPop(c *call.WriteCall, end listEnd) {
	pop.OneOrBlock(c, keyspace.KindList, func(key []byte) bool {
		l, ok := modifyList(c, key)
		if !ok || l == nil {
			return !ok
		}
		var buf [64]byte
		c.Array(2)
		c.Bulk(key)
		c.Bulk(end.pop(l, buf[:0]))
		c.Shrunk('l', end.popEvent(), key, l.Len())
		c.Propagate(end.popName(), key)
		return true
	})
}

func brpoplpushWait(c *call.ReadCall) (call.Wait, bool) { return moveWait(c, 3) }

func blmoveWait(c *call.ReadCall) (call.Wait, bool) {
	if _, ok := endArg(&c.Request, 3); !ok {
		return call.Wait{}, false
	}
	if _, ok := endArg(&c.Request, 4); !ok {
		return call.Wait{}, false
	}
	return moveWait(c, 5)
}

func moveWait(c *call.ReadCall, timeoutAt int) (call.Wait, bool) {
	timeout, ok := c.TimeoutArg(timeoutAt)
	return call.Wait{Kind: keyspace.KindList, Keys: c.Args[1:2], Timeout: timeout}, ok
}

// brpoplpush implements BRPOPLPUSH source destination timeout.
func brpoplpush(c *call.WriteCall) {
	if w, ok := brpoplpushWait(&c.ReadCall); ok {
		blockingMove(c, w, rightEnd, leftEnd)
	}
}

// blmove implements BLMOVE source destination LEFT|RIGHT LEFT|RIGHT timeout.
func blmove(c *call.WriteCall) {
	w, ok := blmoveWait(&c.ReadCall)
	if !ok {
		return
	}
	from, _ := endArg(&c.Request, 3)
	to, _ := endArg(&c.Request, 4)
	blockingMove(c, w, from, to)
}

// blockingMove implements BLMOVE and BRPOPLPUSH. Reply: as for LMOVE. The destination's type is
// checked only when there is an element to move.
//
// Source: Redis 7.0 docs for BLMOVE.
func blockingMove(c *call.WriteCall, w call.Wait, from, to listEnd) {
	if src, ok := modifyList(c, c.Args[1]); !ok || src == nil && c.Block(w) {
		return
	}
	if !moveElement(c, from, to) {
		return
	}
	if len(c.Args) == 4 {
		c.Propagate(wordRPopLPush, c.Args[1], c.Args[2])
	} else {
		c.Propagate(wordLMove, c.Args[1], c.Args[2], c.Args[3], c.Args[4])
	}
}

func blmpopWait(c *call.ReadCall) (call.Wait, bool) { return pop.ManyWait(c, keyspace.KindList) }

// blmpop implements BLMPOP timeout numkeys key [key ...] LEFT|RIGHT [COUNT count].
//
// Source: Redis 7.0 docs for BLMPOP. Reply: as for LMPOP.
func blmpop(c *call.WriteCall) { pop.FirstOrBlock(c, keyspace.KindList, takeElements) }
