package streamcmd

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

const (
	errClaimIdle       = "ERR Invalid min-idle-time argument for XCLAIM"
	errClaimIdleOpt    = "ERR Invalid IDLE option argument for XCLAIM"
	errClaimTime       = "ERR Invalid TIME option argument for XCLAIM"
	errClaimRetry      = "ERR Invalid RETRYCOUNT option argument for XCLAIM"
	errAutoClaimIdle   = "ERR Invalid min-idle-time argument for XAUTOCLAIM"
	errAutoClaimCount  = "ERR COUNT must be > 0"
	errAutoClaimMemory = "ERR Insufficient memory, failed allocating transient memory, COUNT too high."
)

// claim holds the state and options of one XCLAIM or XAUTOCLAIM.
type claim struct {
	s        *keyspace.Stream
	g        *keyspace.StreamGroup
	consumer *keyspace.StreamConsumer // Below rules.StreamConsumers, nil until the first claim.

	isNew bool // This command has created the consumer.

	minIdle int64 // In milliseconds.
	time    int64 // The new delivery time, in Unix milliseconds.
	retries int64 // The new delivery count. -1 increments it, unless justID is set.
	justID  bool
	force   bool
}

// claimGroup finds the group that XCLAIM and XAUTOCLAIM name, or writes the error.
func claimGroup(c *call.WriteCall) (cl claim, ok bool) {
	cl.s, ok = takeStream(c, c.Args[1])
	if !ok {
		return cl, false
	}
	if cl.s != nil {
		cl.g = cl.s.ModifyGroup(c.Args[2])
	}
	if cl.g == nil {
		errNoGroup(&c.Request, c.Args[1], c.Args[2], "")
	}
	return cl, cl.g != nil
}

// numberArg parses argument i as an integer, or writes errText.
func numberArg(c *call.Request, i int, errText string) (int64, bool) {
	n, ok := keyspace.ParseInt(c.Args[i])
	if !ok {
		c.Error(errText)
	}
	return n, ok
}

// xclaim implements XCLAIM key group consumer min-idle-time id [id ...] [IDLE ms] [TIME
// unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]. Reply: the claimed
// entries, or their IDs. Entries that were deleted from the stream are removed from the pending
// list.
//
// Source: Redis 7.0 docs for XCLAIM.
func xclaim(c *call.WriteCall) {
	cl, ok := claimGroup(c)
	if !ok {
		return
	}
	if cl.minIdle, ok = numberArg(&c.Request, 4, errClaimIdle); !ok {
		return
	}
	cl.minIdle = max(cl.minIdle, 0)
	var ids []keyspace.StreamID
	at := 5
	for ; at < len(c.Args); at++ {
		id, ok := strictStreamID(c.Args[at])
		if !ok {
			break // The options start here. claimOptions rejects anything else.
		}
		ids = append(ids, id)
	}
	lastID, ok := claimOptions(c, &cl, at)
	if !ok {
		return
	}
	c.PropagateNothing()
	further := cl.g.LastID.Less(lastID)
	if further {
		cl.g.LastID = lastID
		changedQuietly(c, c.Args[1])
	}
	cl.registerConsumer(c)
	mark, n, counted := c.Mark(), 0, c.AddChanges(0)
	for _, id := range ids {
		if claimOne(c, &cl, id) {
			n++
		}
	}
	cl.propagateNew(c, n)
	if further && n == 0 {
		propagateGroupID(c, c.Args[1], cl.g)
	}
	if further && c.AddChanges(0) > counted {
		c.AddChanges(-1) // As in Redis, LASTID does not count in addition to a claim.
	}
	c.InsertArray(mark, n)
}

// propagateClaim propagates an XCLAIM that makes an entry pending for a consumer. For a deleted
// entry, the same command removes it from the pending list.
func propagateClaim(c *call.WriteCall, key []byte, g *keyspace.StreamGroup, consumer string, id keyspace.StreamID, p *keyspace.StreamPending) {
	if !c.Propagating() {
		return
	}
	c.Propagate([]byte("XCLAIM"), key, []byte(g.Name()), []byte(consumer), []byte("0"), id.Append(nil),
		[]byte("TIME"), strconv.AppendInt(nil, p.Time, 10), []byte("RETRYCOUNT"), strconv.AppendInt(nil, p.Count, 10),
		[]byte("FORCE"), []byte("JUSTID"), []byte("LASTID"), g.LastID.Append(nil))
}

// propagateGroupID propagates a group's last ID and read counter. XCLAIM carries only the ID, from
// which the receiver cannot compute the group's lag.
func propagateGroupID(c *call.WriteCall, key []byte, g *keyspace.StreamGroup) {
	if c.Propagating() {
		c.Propagate([]byte("XGROUP"), []byte("SETID"), key, []byte(g.Name()), g.LastID.Append(nil),
			[]byte("ENTRIESREAD"), strconv.AppendInt(nil, g.Read, 10))
	}
}

// claimOptions parses the options of XCLAIM starting at argument i, or writes the error.
func claimOptions(c *call.WriteCall, cl *claim, i int) (lastID keyspace.StreamID, ok bool) {
	cl.retries, cl.time = -1, c.Clock()
	for ; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch arg := c.Args[i]; {
		case call.IsWord(arg, "FORCE"):
			cl.force = true
			continue
		case call.IsWord(arg, "JUSTID"):
			cl.justID = true
			continue
		case call.IsWord(arg, "IDLE") && more:
			cl.time, ok = numberArg(&c.Request, i+1, errClaimIdleOpt)
			cl.time = c.Clock() - cl.time
		case call.IsWord(arg, "TIME") && more:
			cl.time, ok = numberArg(&c.Request, i+1, errClaimTime)
		case call.IsWord(arg, "RETRYCOUNT") && more:
			cl.retries, ok = numberArg(&c.Request, i+1, errClaimRetry)
		case call.IsWord(arg, "LASTID") && more:
			lastID, ok = idArg(&c.Request, i+1)
		default:
			c.Error(call.ErrFormat("ERR Unrecognized XCLAIM option '" + call.CString(arg) + "'"))
			ok = false
		}
		if !ok {
			return lastID, false
		}
		i++
	}
	// Clients compute these times with their own clocks, so treat an impossible time as now.
	if cl.time < 0 || cl.time > c.Clock() {
		cl.time = c.Clock()
	}
	return lastID, true
}

// registerConsumer creates the consumer or updates its seen time, even if it claims nothing.
func (cl *claim) registerConsumer(c *call.WriteCall) {
	if c.Rules().Has(rules.StreamConsumers) {
		cl.isNew = cl.g.Consumer(c.Args[3]) == nil
		cl.consumer = ensureConsumer(c, cl.g, c.Args[1], c.Args[3], false)
	}
}

// propagateNew propagates the creation of the consumer, unless a propagated claim implies it.
func (cl *claim) propagateNew(c *call.WriteCall, claimed int) {
	if cl.isNew && claimed == 0 {
		propagateConsumer(c, cl.g, c.Args[1], c.Args[3])
	}
}

// claimOne transfers one entry to the consumer and adds it to the reply. It returns false if the
// entry cannot be claimed.
func claimOne(c *call.WriteCall, cl *claim, id keyspace.StreamID) bool {
	p, holder := cl.g.Find(id), holderOf(&c.ReadCall, c.Args[1], cl.s, id)
	if !holder.Has(id) {
		if p != nil {
			propagateClaim(c, c.Args[1], cl.g, cl.g.Owner(p).Name(), id, p)
			cl.g.Ack(id)
			changedQuietly(c, c.Args[1])
		}
		return false
	}
	switch {
	case p == nil && !cl.force:
		return false
	case p != nil && cl.minIdle > 0 && c.Clock()-p.Time < cl.minIdle:
		return false
	}
	if cl.consumer == nil {
		cl.consumer = ensureConsumer(c, cl.g, c.Args[1], c.Args[3], false)
	}
	if p == nil {
		p = cl.g.Assign(id, cl.consumer)
		p.Count = 1
	} else {
		p = cl.g.Assign(id, cl.consumer)
	}
	p.Time, cl.consumer.Active = cl.time, c.Clock()
	cl.g.Backdate(cl.time)
	switch {
	case cl.retries >= 0:
		p.Count = cl.retries
	case !cl.justID:
		p.Count++
	}
	if cl.justID {
		replyID(&c.Request, id)
	} else {
		replyOne(&c.Request, holder, id)
	}
	propagateClaim(c, c.Args[1], cl.g, cl.consumer.Name(), id, p)
	changedQuietly(c, c.Args[1])
	return true
}

// xautoclaim implements XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID].
// Reply: the next cursor (0-0 at the end), the claimed entries or their IDs, and the IDs of pending
// entries that are no longer in the stream.
//
// Source: Redis 7.0 docs for XAUTOCLAIM.
func xautoclaim(c *call.WriteCall) {
	minIdle, ok := numberArg(&c.Request, 4, errAutoClaimIdle)
	if !ok {
		return
	}
	start, ok := boundArg(&c.Request, 5, false)
	if !ok {
		return
	}
	const attemptsEach = 10
	count, justID := int64(100), false
	for i := 6; i < len(c.Args); i++ {
		switch {
		case call.IsWord(c.Args[i], "COUNT") && i+1 < len(c.Args):
			i++
			const idSize = 16
			if count, ok = numberArg(&c.Request, i, errAutoClaimCount); !ok {
				return
			}
			if count < 1 || count > math.MaxInt64/idSize {
				c.Error(errAutoClaimCount)
				return
			}
		case call.IsWord(c.Args[i], "JUSTID"):
			justID = true
		default:
			c.Error(call.ErrSyntax)
			return
		}
	}
	cl, ok := claimGroup(c)
	if !ok {
		return
	}
	// Redis allocates count IDs in advance, and fails if they exceed the address space. This check
	// only reproduces that error.
	const addressable = 1 << 43 // The number of IDs that fit in a 47-bit address space.
	if count > addressable {
		c.Error(errAutoClaimMemory)
		return
	}
	cl.minIdle, cl.justID, cl.retries, cl.time = max(minIdle, 0), justID, -1, c.Clock()

	c.PropagateNothing()
	cl.registerConsumer(c)
	c.Array(3)
	head, n := c.Mark(), 0
	var gone []keyspace.StreamID
	id, p, more := cl.g.Next(start)
	for attempts := count * attemptsEach; more && attempts > 0 && count > 0; attempts-- {
		switch {
		case !holderOf(&c.ReadCall, c.Args[1], cl.s, id).Has(id):
			propagateClaim(c, c.Args[1], cl.g, cl.g.Owner(p).Name(), id, p)
			cl.g.Ack(id)
			changedQuietly(c, c.Args[1])
			gone = append(gone, id)
			count--
		case claimOne(c, &cl, id):
			n++
			count--
		}
		if id, more = id.Next(); more {
			id, p, more = cl.g.Next(id)
		}
	}
	cl.propagateNew(c, n)
	c.InsertArray(head, n)
	if !more {
		id = keyspace.StreamID{}
	}
	insertID(&c.Request, head, id)
	c.Array(len(gone))
	for _, id := range gone {
		replyID(&c.Request, id)
	}
}

// insertID inserts an ID into the reply at mark.
func insertID(c *call.Request, mark int, id keyspace.StreamID) {
	if c.Discard {
		return
	}
	end := len(c.Buf)
	replyID(c, id)
	head := append([]byte(nil), c.Buf[end:]...)
	copy(c.Buf[mark+len(head):], c.Buf[mark:end])
	copy(c.Buf[mark:], head)
}

// autoClaimCount returns the COUNT of XAUTOCLAIM, or 0 if it has no valid one.
func autoClaimCount(args [][]byte) (count int64) {
	for i := 6; i+1 < len(args); i++ {
		if call.IsWord(args[i], "COUNT") {
			count, _ = strconv.ParseInt(string(args[i+1]), 10, 64) // The handler reports errors.
		}
	}
	return count
}

// mayClaimMany implements call.Command.MayNeed for XAUTOCLAIM.
func mayClaimMany(args [][]byte) bool { return autoClaimCount(args) > fewEntries }

func claimLevel([][]byte) rules.Level { return rules.CountedMemory }

// claimBytes implements call.Command.Allocates for XAUTOCLAIM.
func claimBytes(c *call.ReadCall, _ *call.Command) int64 {
	if e := c.Peek(c.Args[1]); e != nil && e.Kind() == keyspace.KindStream {
		if g := e.Stream().Group(c.Args[2]); g != nil {
			return min(autoClaimCount(c.Args), int64(g.Pending())) * pendingBytes
		}
	}
	return 0
}
