package streamcmd

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

const (
	errReadUnbalanced = "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified."
	errReadGroupOnly  = "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead."
	errReadNoAckOnly  = "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead."
	errReadNoGroup    = "ERR Missing GROUP option for XREADGROUP"
	errReadDollar     = "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set."
	errReadPlus       = "ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set."
	errReadNew        = "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
	errReadIdle       = "ERR min-idle-time must be a positive integer"
	errTimeoutNumber  = "ERR timeout is not an integer or out of range"
	errTimeoutSign    = "ERR timeout is negative"
)

// whereReadGroup is what errNoGroup adds for XREADGROUP.
const whereReadGroup = " in XREADGROUP with GROUP option"

// streamRead holds the arguments of XREAD or XREADGROUP.
type streamRead struct {
	grouped         bool   // GROUP was given.
	group, consumer []byte // Only for XREADGROUP.
	noAck           bool
	count           int64 // The maximum number of entries per stream, or 0 for all.
	block           int64 // The timeout in milliseconds, 0 to wait forever, or noBlock.
	claims          bool  // CLAIM was given, so idle pending entries are delivered too.
	minIdle         int64 // The minimum idle time for CLAIM, in milliseconds.
	mayBlock        bool  // BLOCK was seen, even if parsing failed afterwards.

	keys [][]byte
	ids  [][]byte // One unparsed ID per key.

	// resolve sets the remaining fields, with one element per key. after is the ID after which to
	// read. In XREADGROUP, newEntries selects the entries that have not been delivered.
	after   []keyspace.StreamID
	last    []bool             // The ID is "+": read only the last entry, regardless of count.
	streams []*keyspace.Stream // Nil for a missing key.
	groups  []*keyspace.StreamGroup
}

// noBlock is streamRead.block without BLOCK.
const noBlock = -1

// newEntries represents XREADGROUP's ">". As in Redis 7.0, the literal ID has the same meaning.
var newEntries = keyspace.MaxStreamID

// claimOptionEnd is call.Option.End for CLAIM. It parses the command, because a group, consumer or
// key may also be named CLAIM.
func claimOptionEnd(args [][]byte) int {
	if r, _ := parseStreamRead(args, true); r.claims {
		return len(args)
	}
	return 0
}

// errScriptBlock is the reply to BLOCK in a script, whatever follows it.
func errScriptBlock(args [][]byte) string {
	return "ERR " + string(args[0]) + " command is not allowed with BLOCK option from scripts"
}

// parseStreamRead parses the arguments of XREAD or XREADGROUP as far as that is possible without
// the data, or returns an error reply.
//
// Source: Redis 7.0 docs for XREAD and XREADGROUP.
func parseStreamRead(args [][]byte, grouped bool) (r streamRead, errText string) {
	r.block = noBlock
	ok := true
	for i := 1; i < len(args) && r.keys == nil; i++ {
		more := len(args) - 1 - i
		switch arg := args[i]; {
		case more > 0 && call.IsWord(arg, "BLOCK"):
			i++
			r.mayBlock = true
			if r.block, ok = keyspace.ParseInt(args[i]); !ok {
				return r, errTimeoutNumber
			}
			if r.block < 0 {
				return r, errTimeoutSign
			}
		case more > 0 && call.IsWord(arg, "COUNT"):
			i++
			if r.count, ok = keyspace.ParseInt(args[i]); !ok {
				return r, call.ErrNotInteger
			}
			r.count = max(r.count, 0)
		case more > 0 && call.IsWord(arg, "STREAMS"):
			if more%2 != 0 {
				return r, errReadUnbalanced
			}
			r.keys, r.ids = args[i+1:i+1+more/2], args[i+1+more/2:]
		case more >= 2 && call.IsWord(arg, "GROUP"):
			if !grouped {
				return r, errReadGroupOnly
			}
			r.grouped, r.group, r.consumer = true, args[i+1], args[i+2]
			i += 2
		case grouped && more > 0 && call.IsWord(arg, "CLAIM"):
			i++
			r.claims = true
			if r.minIdle, ok = keyspace.ParseInt(args[i]); !ok {
				return r, call.ErrNotInteger
			}
			if r.minIdle < 0 {
				return r, errReadIdle
			}
		case call.IsWord(arg, "NOACK"):
			if !grouped {
				return r, errReadNoAckOnly
			}
			r.noAck = true
		default:
			return r, call.ErrSyntax
		}
	}
	switch {
	case r.keys == nil:
		return r, call.ErrSyntax
	case grouped && !r.grouped:
		return r, errReadNoGroup
	}
	return r, ""
}

// readExtents returns the Extents function of XREAD or XREADGROUP.
func readExtents(grouped bool) func([][]byte) []call.Extent {
	return func(args [][]byte) (all []call.Extent) {
		r, errText := parseStreamRead(args, grouped)
		if errText != "" {
			return nil
		}
		x := call.Extent{Kind: keyspace.KindStream, Count: min(cmp.Or(r.count, call.Unlimited), call.Unlimited),
			Grouped: grouped, Group: r.group, Consumer: r.consumer, Claims: r.claims}
		options := slices.Clip(args[:len(args)-2*len(r.keys)])
		all = make([]call.Extent, 0, len(r.keys))
		for i, key := range r.keys {
			x.Key, x.After = key, keyspace.MaxStreamID // For "$", "+" and ">".
			if id, ok := strictStreamID(r.ids[i]); ok {
				x.After = id
			}
			if grouped {
				x.Repeat = append(options, key, r.ids[i])
			}
			all = append(all, x)
		}
		return all
	}
}

// resolve looks up the streams, groups and start IDs, or writes the error and returns false. "$"
// becomes the current last ID. lookup must behave like findStream.
func (r *streamRead) resolve(c *call.ReadCall, lookup func(key []byte) (*keyspace.Stream, bool)) bool {
	for i, key := range r.keys {
		s, ok := lookup(key)
		if !ok {
			return false
		}
		r.streams = append(r.streams, s)
		if r.grouped {
			var g *keyspace.StreamGroup
			if s != nil {
				g = s.ModifyGroup(r.group)
			}
			if g == nil { // The group may also have been deleted while the command was blocked.
				errNoGroup(&c.Request, key, r.group, whereReadGroup)
				return false
			}
			r.groups = append(r.groups, g)
		}
		last := call.CString(r.ids[i]) == "+" && acceptsPlus(c, r.grouped)
		after, errText := keyspace.StreamID{}, ""
		switch {
		case !last:
			after, errText = r.startID(r.ids[i], s)
		case r.grouped:
			errText = errReadPlus
		}
		if errText != "" {
			c.Error(errText)
			return false
		}
		r.after, r.last = append(r.after, after), append(r.last, last)
	}
	return true
}

// acceptsPlus reports whether "+" is recognized as an ID. Below rules.LaterCommands, logged
// commands and scripts must reject it.
func acceptsPlus(c *call.ReadCall, grouped bool) bool {
	return !grouped && !c.InScript() || c.Level().Has(rules.LaterCommands)
}

func (r *streamRead) startID(arg []byte, s *keyspace.Stream) (id keyspace.StreamID, errText string) {
	switch text := call.CString(arg); {
	case text == "$" && r.grouped:
		return id, errReadDollar
	case text == "$" && s != nil:
		return s.LastID(), ""
	case text == "$":
		return id, ""
	case text == ">" && !r.grouped:
		return id, errReadNew
	case text == ">":
		return newEntries, ""
	}
	id, ok := strictStreamID(arg)
	if !ok {
		return id, errStreamID
	}
	return id, ""
}

// xread implements XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...].
// Reply: each stream that has entries after its ID, with those entries, or null if there are none.
// The ID "+" selects the last entry.
//
// Source: Redis 7.4 docs for XREAD.
func xread(c *call.ReadCall) {
	r, errText := parseStreamRead(c.Args, false)
	if c.InScript() && r.mayBlock {
		errText = errScriptBlock(c.Args)
	}
	if errText != "" {
		c.Error(errText)
		return
	}
	if r.resolve(c, func(key []byte) (*keyspace.Stream, bool) { return findStream(c, key) }) && !replyStreams(c, &r) && !awaitStreams(c, &r) {
		c.NullArray()
	}
}

// replyStreams writes the reply to XREAD. It writes nothing and returns false if no stream has a
// result.
func replyStreams(c *call.ReadCall, r *streamRead) bool {
	mark, served := c.Mark(), 0
	for i, s := range r.streams {
		if s != nil && r.last[i] && s.Len() > 0 {
			served++
			streamHead(&c.Request, r.keys[i])
			replyEntries(&c.Request, s, s.TopID(), keyspace.MaxStreamID, false, 1)
			continue
		}
		if !r.last[i] {
			if reset := findGap(c, r.keys[i], s, &r.after[i]); reset != nil {
				served++
				streamHead(&c.Request, r.keys[i])
				replyAfterGap(&c.Request, reset, s, r.count)
				continue
			}
		}
		if s == nil || r.last[i] || !addedWhileBlocked(c, s, r.after[i]) && (s.Len() == 0 || !r.after[i].Less(s.TopID())) {
			continue
		}
		served++
		streamHead(&c.Request, r.keys[i])
		start, _ := r.after[i].Next()
		replyEntries(&c.Request, s, start, keyspace.MaxStreamID, false, r.count)
	}
	if served == 0 {
		return false
	}
	insertStreams(&c.Request, mark, served)
	return true
}

// addedWhileBlocked reports whether the command has blocked, and an entry after id has been added.
// As in Redis, that ends the wait even if the entry has since been deleted.
func addedWhileBlocked(c *call.ReadCall, s *keyspace.Stream, id keyspace.StreamID) bool {
	return c.Retried() && id.Less(s.LastID())
}

// streamHead starts the result for one stream: a map entry, or a two-element array in RESP2.
func streamHead(c *call.Request, key []byte) {
	if c.Proto < 3 {
		c.Array(2)
	}
	c.Bulk(key)
}

// insertStreams inserts the reply header for n streams at mark.
func insertStreams(c *call.Request, mark, n int) {
	if c.Proto >= 3 {
		c.InsertMap(mark, n)
	} else {
		c.InsertArray(mark, n)
	}
}
