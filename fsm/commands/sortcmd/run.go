package sortcmd

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/partialsort"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// sortStore implements SORT key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]]
// [ASC | DESC] [ALPHA] [STORE destination]. Reply: the sorted elements, or their GET results. With
// STORE, the reply is the length of the stored list.
//
// ALPHA compares bytes, regardless of the locale. As in Redis, sorting a sorted set converts it to
// the large encoding permanently.
//
// Source: Redis 7.0 docs for SORT.
func sortStore(c *call.WriteCall) {
	q, ok := parseSortQuery(&c.ReadCall, false)
	if !ok {
		return
	}
	by, e := sorter{&c.ReadCall, q.store != nil}, c.TakeAny(c.Args[1])
	if e != nil && e.Kind() == keyspace.KindZSet {
		e.ZSet().Unpack()
	}
	if q.store == nil {
		if !c.Discard { // Skip the work if the reply is discarded.
			by.reply(&q, e)
		}
		return
	}
	s, ok := by.sorted(&q, e)
	if !ok {
		return
	}
	l, limits := new(keyspace.List), c.Limits()
	n, remaining := 0, limits.ProtoMaxBulkLen
	s.each(func(element []byte) bool {
		if len(q.gets) == 0 {
			l.PushRight(element, limits)
			n++
			return true
		}
		for i := range q.gets {
			value, _ := by.lookUp(&q.gets[i], element, s)
			l.PushRight(value, limits)
			n++
			remaining -= len(value) + call.EmptyBulk
		}
		return remaining >= 0
	})
	switch {
	case remaining < 0:
		c.Error(call.ErrReplyLimit) // See call.ReadCall.ReplyRepeated.
		return
	case n > 0:
		c.Put(q.store, keyspace.NewListValue(l))
		c.Changed('l', "sortstore", q.store)
		c.AddChanges(n - 1)
	case c.Remove(q.store):
		c.Changed('g', "del", q.store)
	}
	c.Int(int64(n))
}

// sortWithoutStore runs SORT as a read.
func sortWithoutStore(c *call.ReadCall) {
	q, ok := parseSortQuery(c, false)
	if !ok {
		return
	}
	e := c.Find(c.Args[1])
	if e != nil && e.Kind() == keyspace.KindZSet {
		_, packed := e.ZSet().Packed()
		if packed {
			c.RequireLog()
		}
	}
	sorter{c, false}.read(&q, e)
}

// sortRO implements SORT_RO, which is SORT without STORE.
func sortRO(c *call.ReadCall) {
	if q, ok := parseSortQuery(c, true); ok {
		sorter{c, false}.read(&q, c.Find(c.Args[1]))
	}
}

// sorter is one run of SORT or SORT_RO.
type sorter struct {
	*call.ReadCall
	writes bool // The command stores its result, so it runs from the log.
}

// read is like reply, but lets other commands run while it sorts a large value. It is only for
// reads.
func (c sorter) read(q *sortQuery, e *keyspace.Entry) {
	if !c.replyLarge(q, e) {
		c.reply(q, e)
	}
}

// reply sorts a value, and replies with its elements or their GET results.
func (c sorter) reply(q *sortQuery, e *keyspace.Entry) {
	if s, ok := c.sorted(q, e); ok {
		c.replyElements(q, s, c.Limits().ProtoMaxBulkLen)
	}
}

// replyElements replies with the sorted elements, or with their GET results. It writes an error
// instead if those results exceed limit bytes.
func (c sorter) replyElements(q *sortQuery, s *sortBuffer, limit int) {
	mark := c.Mark()
	c.Array(max(len(q.gets), 1) * len(s.elements))
	s.each(func(element []byte) bool {
		if len(q.gets) == 0 {
			c.Bulk(element)
			return true
		}
		for i := range q.gets {
			if value, ok := c.lookUp(&q.gets[i], element, s); ok {
				c.Bulk(value)
			} else {
				c.Null()
			}
		}
		if len(c.Buf)-mark > limit {
			c.Buf = slices.Clone(c.Buf[:mark]) // Release the large buffer.
			c.Error(call.ErrReplyLimit)        // See call.ReadCall.ReplyRepeated.
			return false
		}
		return !c.Full
	})
}

// sortBuffer holds a copy of a value's elements, and their weights.
type sortBuffer struct {
	elements []sortElement // The current order.
	bytes    []byte        // All elements, concatenated.
	ends     []int         // The end of each element in bytes, by original index.
	texts    [][]byte      // With BY and ALPHA, each element's weight, or nil if it is missing.
	keyBuf   []byte
	scratch  listpack.Scratch
}

// sortElement refers to an element. It is kept small, because sorting moves it often.
type sortElement struct {
	index int     // The element's original index.
	score float64 // Its weight, unless ALPHA is given.
}

// element returns the element with the given original index.
func (s *sortBuffer) element(index int) []byte {
	if index == 0 {
		return s.bytes[:s.ends[0]]
	}
	return s.bytes[s.ends[index-1]:s.ends[index]]
}

// each calls fn for the elements until it returns false.
func (s *sortBuffer) each(fn func(element []byte) bool) {
	for _, e := range s.elements {
		if !fn(s.element(e.index)) {
			return
		}
	}
}

func (s *sortBuffer) add(element []byte) bool {
	s.elements = append(s.elements, sortElement{index: len(s.elements)})
	s.bytes = append(s.bytes, element...)
	s.ends = append(s.ends, len(s.bytes))
	return true
}

// sorted returns the elements of e after sorting and LIMIT, or writes the error. e may be nil.
func (c sorter) sorted(q *sortQuery, e *keyspace.Entry) (*sortBuffer, bool) {
	s := &sortBuffer{}
	if e == nil {
		return s, true
	}
	length := 0
	switch e.Kind() {
	case keyspace.KindList:
		length = e.List().Len()
	case keyspace.KindSet:
		length = e.Set().Len()
		if q.unsorted && (q.store != nil || c.InScript()) {
			// A stored result must not depend on a set's internal order. As in Redis, the same
			// applies to a result that a script sees.
			q.unsorted, q.alpha, q.by = false, true, nil
		}
	case keyspace.KindZSet:
		length = e.ZSet().Len()
	default:
		c.Error(call.ErrWrongType)
		return s, false
	}
	first, end := q.span(length)
	if !q.unsorted {
		s.elements, s.ends = make([]sortElement, 0, length), make([]int, 0, length)
	}
	switch e.Kind() {
	case keyspace.KindList:
		s.load(q, length, &first, &end, func(from, to int) {
			e.List().Range(from, to-1, s.add)
		})
	case keyspace.KindSet:
		e.Set().Each(s.add)
	case keyspace.KindZSet:
		s.load(q, length, &first, &end, func(from, to int) {
			e.ZSet().Range(from, to, false, func(member []byte, _ float64) bool { return s.add(member) })
		})
	default: // Other kinds were refused above.
	}
	return s, c.order(q, s, first, end)
}

// order sorts the elements and keeps those in [first, end), or writes the error.
func (c sorter) order(q *sortQuery, s *sortBuffer, first, end int) bool {
	if !q.unsorted {
		if !c.loadWeights(q, s) {
			return false
		}
		s.sort(q, first, end)
	}
	s.elements = s.elements[first:end]
	for i := range q.gets {
		if c.keysUnavailable(&q.gets[i], s) {
			c.Error(c.remoteKeysError(errSortGet))
			return false
		}
	}
	return true
}

// keysUnavailable reports whether a pattern names a key that cannot be obtained from another shard.
// In plain mode, such keys are requested and the command continues. See call.ReadCall.KeyRequester.
func (c sorter) keysUnavailable(p *sortPattern, s *sortBuffer) (found bool) {
	if p.self || p.star < 0 {
		return false
	}
	request := c.KeyRequester(c.writes)
	if request == nil {
		return false
	}
	s.each(func(element []byte) bool {
		s.keyBuf = p.appendKey(s.keyBuf[:0], element)
		found = !request(s.keyBuf)
		return !found
	})
	return found
}

// span returns the elements that LIMIT selects, as positions first to end-1.
func (q *sortQuery) span(length int) (first, end int) {
	first = int(min(max(q.offset, 0), int64(length)))
	if q.count < 0 || q.count > int64(length-first) {
		return first, length
	}
	return first, first + int(q.count)
}

// load adds the elements of a list or sorted set. If the query keeps their order, it adds only
// those in [first, end), and adjusts first and end to cover them.
func (s *sortBuffer) load(q *sortQuery, length int, first, end *int, add func(from, to int)) {
	if !q.unsorted {
		add(0, length)
		return
	}
	from, to := *first, *end
	*first, *end = 0, to-from
	if from == to {
		return
	}
	if q.desc {
		from, to = length-to, length-from
	}
	add(from, to)
	if q.desc {
		slices.Reverse(s.elements)
	}
}

// remoteKeysError returns the error reply for keys in other shards. In cluster mode, that is
// Redis's text, which the caller passes in.
func (c sorter) remoteKeysError(clustered string) string {
	if c.Clustered() {
		return clustered
	}
	return errSortRemote
}

// loadWeights determines the weight of each element, or writes the error.
func (c sorter) loadWeights(q *sortQuery, s *sortBuffer) bool {
	if q.by != nil && c.keysUnavailable(q.by, s) {
		c.Error(c.remoteKeysError(errSortBy))
		return false
	}
	valid, strict := true, c.Strict()
	if q.by != nil && q.alpha {
		s.texts = make([][]byte, len(s.elements))
	}
	for i := range s.elements {
		text, found := s.element(i), true
		if q.by != nil {
			text, found = c.lookUp(q.by, text, s)
		}
		switch {
		case !found:
		case !q.alpha:
			var ok bool
			s.elements[i].score, ok = keyspace.ParseWeight(text)
			valid = valid && ok && !(strict && call.UnusualNumber(text))
		case q.by != nil:
			if len(text) <= 20 {
				// text may be in a scratch buffer.
				text = append(make([]byte, 0, len(text)), text...)
			}
			s.texts[i] = text
		}
	}
	if !valid {
		c.Error(errSortDouble)
	}
	return valid
}

// lookUp returns the value that a pattern selects for an element. The caller must not change it. A
// value of up to 20 bytes is valid only until the next call.
func (c sorter) lookUp(p *sortPattern, element []byte, s *sortBuffer) ([]byte, bool) {
	return c.lookUpWith(c.Find, p, element, s)
}

func (c sorter) lookUpWith(find func(key []byte) *keyspace.Entry, p *sortPattern, element []byte, s *sortBuffer) ([]byte, bool) {
	if p.self {
		return element, true
	}
	if p.star < 0 {
		return nil, false
	}
	s.keyBuf = p.appendKey(s.keyBuf[:0], element)
	e := find(s.keyBuf)
	switch field := p.field(); {
	case e == nil:
	case field != nil && e.Kind() == keyspace.KindHash:
		h := c.LiveHash(e.Hash())
		return h.Get(field, &s.scratch)
	case field == nil && e.Kind() == keyspace.KindString:
		return e.Str(s.keyBuf[:0]), true
	}
	return nil, false
}

// sort sorts at least the elements in [first, end). It is stable unless BY is combined with LIMIT.
// See package partialsort.
func (s *sortBuffer) sort(q *sortQuery, first, end int) {
	sign := 1
	if q.desc {
		sign = -1
	}
	compare := func(a, b *sortElement) int {
		switch {
		case a.score < b.score:
			return -sign
		case a.score > b.score:
			return sign
		case !q.alpha:
			return sign * bytes.Compare(s.element(a.index), s.element(b.index))
		case q.by == nil:
			return sign * collate(s.element(a.index), s.element(b.index), q)
		}
		x, y := s.texts[a.index], s.texts[b.index]
		if x == nil || y == nil {
			return sign * cmp.Compare(present(x), present(y))
		}
		return sign * collate(x, y, q)
	}
	if q.by != nil && (first != 0 || end != len(s.elements)) {
		partialsort.Sort(s.elements, first, end-1, compare)
		return
	}
	slices.SortFunc(s.elements, func(a, b sortElement) int {
		if n := compare(&a, &b); n != 0 {
			return n
		}
		return a.index - b.index
	})
}

func present(text []byte) int {
	if text == nil {
		return 0
	}
	return 1
}

// collate compares two strings. With STORE, it compares all bytes. Otherwise it stops at a zero
// byte, as strcoll does in the C locale.
func collate(a, b []byte, q *sortQuery) int {
	if q.store == nil {
		a, b = beforeNUL(a), beforeNUL(b)
	}
	return bytes.Compare(a, b)
}

func beforeNUL(b []byte) []byte {
	if i := bytes.IndexByte(b, 0); i >= 0 {
		return b[:i]
	}
	return b
}
