package tscmd

import (
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
)

// This file implements the reads of one time series. A series may be the destination of a
// compaction rule, which stores one aggregate for each completed time bucket of a source series.
// The option LATEST adds the bucket that is still open. That requires the source, whose key the
// command does not name and which may be in another shard.

// find returns the command's series, or writes an error and returns nil.
func find(c *call.ReadCall) *timeseries.Series {
	s, ok := call.FindObject[*timeseries.Series](c, c.Args[1], timeseries.Type)
	if ok && s == nil {
		c.Error(timeseries.ErrNoKey.Error())
	}
	return s
}

// peekLinked returns the series at a key that a rule names or nil, and whether that key is available.
func peekLinked(c *call.ReadCall, key []byte) (*timeseries.Series, bool) {
	if request := c.KeyRequester(false); request != nil && !request(key) {
		return nil, false
	}
	return timeseries.Of(c.Peek(key)), true
}

func hasLatest(args [][]byte) bool {
	return len(args) > 2 && slices.ContainsFunc(args[2:], func(arg []byte) bool { return call.IsWord(arg, "LATEST") })
}

// findLatest is like find, but can include the open bucket of a compaction.
func findLatest(c *call.ReadCall, latest bool) *timeseries.Series {
	s := find(c)
	from := s.LinksAt(c.Args[1]).Source
	if !latest || from == nil {
		return s
	}
	source, ok := peekLinked(c, from)
	if !ok {
		c.Error(timeseries.ErrSourceElsewhere.Error())
		return nil
	}
	c.AddWork(timeseries.ChunkSteps)
	return s.WithLatest(c.Args[1], source)
}

// flag reads the only option of a command. If ok is false, it has written an error.
func flag(c *call.ReadCall, name, word string) (set, ok bool) {
	switch {
	case len(c.Args) > 3:
		c.Error(call.ErrArity(name))
	case len(c.Args) == 3 && !call.IsWord(c.Args[2], word):
		c.Error(errArgument.Error())
	default:
		return len(c.Args) == 3, true
	}
	return false, false
}

// get implements TS.GET.
func get(c *call.ReadCall) {
	if latest, ok := flag(c, "ts.get", "LATEST"); ok {
		if s := findLatest(c, latest); s != nil {
			s.ReplyLast(c.Writer)
		}
	}
}

// readRange implements TS.RANGE and TS.REVRANGE. It reads a long range without the shard's lock.
func readRange(c *call.ReadCall, reverse bool) {
	q, err := timeseries.DialectAt(c.Level()).ParseRange(c.Args[2:], reverse)
	if failed(&c.Request, err) {
		return
	}
	s := findLatest(c, q.Latest)
	reply := func(c *call.ReadCall, s *timeseries.Series) { replyRange(c, q, s) }
	if s != nil && (q.Brief(s) || !call.FinishUnlocked(c, c.Args[1], s, reply)) {
		reply(c, s)
	}
}

func replyRange(c *call.ReadCall, q *timeseries.Range, s *timeseries.Series) {
	budget := timeseries.FullBudget
	q.Memory = c
	rows, err := q.Evaluate(s, &budget)
	c.Scanned(q.ScanSteps(s))
	if c.AddWork(int64(timeseries.FullBudget - budget)); !failed(&c.Request, err) {
		rows.Reply(c.Writer)
	}
}
