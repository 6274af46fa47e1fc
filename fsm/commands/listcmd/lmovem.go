package listcmd

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// multiMove holds the arguments of LMOVEM and BLMOVEM.
type multiMove struct {
	from, to listEnd
	count    int64
	exactly  bool // Move count elements or none.
	bulk     bool // Keep the order of the elements.
}

// parseMultiMove parses the two list ends, and [COUNT count|EXACTLY count OBO|BULK] starting at
// c.Args[at], or writes the error.
func parseMultiMove(c *call.Request, at int) (m multiMove, ok bool) {
	if m.from, ok = endArg(c, 3); !ok {
		return m, false
	}
	if m.to, ok = endArg(c, 4); !ok {
		return m, false
	}
	m.count = 1
	if len(c.Args) == at {
		return m, true
	}
	if len(c.Args) != at+3 {
		c.Error(call.ErrSyntax)
		return m, false
	}
	m.exactly, m.bulk = call.IsWord(c.Args[at], "EXACTLY"), call.IsWord(c.Args[at+2], "BULK")
	if !m.exactly && !call.IsWord(c.Args[at], "COUNT") || !m.bulk && !call.IsWord(c.Args[at+2], "OBO") {
		c.Error(call.ErrSyntax)
		return m, false
	}
	m.count, ok = c.PositiveArg(at+1, call.ErrCount)
	return m, ok
}

// moveExtents returns the elements that a move can reach, so that a move between shards transfers
// only the ends of the lists. multiMoveExtents does the same for LMOVEM and BLMOVEM.
func moveExtents(args [][]byte) []call.Extent { return call.Ends(keyspace.KindList, args[1:3], 1) }

func multiMoveExtents(args [][]byte) []call.Extent {
	count, _ := keyspace.ParseInt(args[len(args)-2]) // Without the option, this argument is not a number.
	return append(call.Ends(keyspace.KindList, args[1:2], count), call.Ends(keyspace.KindList, args[2:3], 1)...)
}

// enough reports whether a list of the given length can satisfy the move.
func (m *multiMove) enough(length int) bool {
	return length > 0 && (!m.exactly || int64(length) >= m.count)
}

// lmovem implements LMOVEM source destination LEFT|RIGHT LEFT|RIGHT [COUNT count|EXACTLY count
// OBO|BULK]. Reply: the moved elements in their order at the destination, or null if there are
// none, or fewer than EXACTLY requires.
//
// Source: Redis 8.10 docs for LMOVEM.
func lmovem(c *call.WriteCall) {
	m, ok := parseMultiMove(&c.Request, 5)
	if !ok {
		return
	}
	src, ok := modifyList(c, c.Args[1])
	switch {
	case !ok:
	case src != nil && m.enough(src.Len()):
		m.move(c, src)
	case m.exactly, src == nil && c.Rules().Has(rules.LmovemNull):
		c.NullArray()
	default:
		c.Array(0)
	}
}

// move pops all the elements from the source, and then pushes them to the destination, which may be
// the same list.
func (m *multiMove) move(c *call.WriteCall, src *keyspace.List) {
	source, destination := c.Args[1], c.Args[2]
	dst, ok := modifyList(c, destination)
	if !ok {
		return
	}
	if dst == nil {
		dst = createList(c, destination)
	}
	moved := make([][]byte, min(m.count, int64(src.Len())))
	for i := range moved {
		moved[i] = m.from.pop(src, nil)
	}
	// Put the elements in their final order. Pushing one by one to the head reverses them. BULK
	// keeps the source's order, which popping from the tail has reversed.
	if m.bulk && m.from == rightEnd || !m.bulk && m.to == leftEnd {
		slices.Reverse(moved)
	}
	c.Array(len(moved))
	for _, value := range moved {
		c.Bulk(value)
	}
	if m.to == leftEnd {
		slices.Reverse(moved)
	}
	for _, value := range moved {
		m.to.push(dst, value, c.Limits())
	}
	c.Changed('l', m.to.pushEvent(), destination)
	c.Shrunk('l', m.from.popEvent(), source, src.Len())
	c.AddChanges(len(moved) - 2) // Changed and Shrunk have counted one each.
	if c.Propagating() {
		c.Propagate(m.from.popName(), source, strconv.AppendInt(nil, int64(len(moved)), 10))
		c.Propagate(append([][]byte{m.to.pushName(), destination}, moved...)...)
		// The receiver loses the expiry if the pop empties the list.
		if e := c.Peek(destination); bytes.Equal(source, destination) && e.ExpireAt() != 0 {
			c.Propagate([]byte("PEXPIREAT"), destination, strconv.AppendInt(nil, e.ExpireAt(), 10))
		}
	}
}

func (e listEnd) pushName() []byte {
	if e == leftEnd {
		return []byte("LPUSH")
	}
	return []byte("RPUSH")
}

func blmovemWait(c *call.ReadCall) (call.Wait, bool) {
	m, ok := parseMultiMove(&c.Request, 6)
	if !ok {
		return call.Wait{}, false
	}
	w, ok := moveWait(c, 5)
	w.Has = func(_ string, e *keyspace.Entry) bool { return m.enough(e.List().Len()) }
	return w, ok
}

// blmovem implements BLMOVEM source destination LEFT|RIGHT LEFT|RIGHT timeout [COUNT count|EXACTLY
// count OBO|BULK].
//
// Source: Redis 8.10 docs for BLMOVEM. Reply: as for LMOVEM, but null if there was nothing to move.
func blmovem(c *call.WriteCall) {
	w, ok := blmovemWait(&c.ReadCall)
	if !ok {
		return
	}
	m, _ := parseMultiMove(&c.Request, 6)
	src, ok := modifyList(c, c.Args[1])
	switch {
	case !ok:
	case src != nil && m.enough(src.Len()):
		m.move(c, src)
	case !c.Block(w):
		c.NullArray()
	}
}

// multiMoveNeeds estimates the memory for LMOVEM and BLMOVEM, which briefly hold two copies of the
// moved elements.
func multiMoveNeeds(c *call.ReadCall, _ *call.Command) int64 {
	e := c.Peek(c.Args[1])
	m, ok := parseMultiMove(&c.Request, len(c.Args)-3)
	if !ok || e == nil || e.Kind() != keyspace.KindList || m.count == 1 {
		return 0
	}
	length := int64(e.List().Len())
	return int64(float64(e.MemUsage()) * (float64(min(m.count, length)) / float64(length)))
}

// multiMoveBytes adds the list of the moved elements to multiMoveNeeds.
func multiMoveBytes(c *call.ReadCall, cmd *call.Command) int64 {
	const sliceBytes = 48
	m, _ := parseMultiMove(&c.Request, len(c.Args)-3)
	return multiMoveNeeds(c, cmd) + sliceBytes*min(max(m.count, 0), int64(call.Elements(c.Peek(c.Args[1]))))
}
