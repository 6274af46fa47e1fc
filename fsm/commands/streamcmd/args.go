package streamcmd

import (
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

const (
	errStreamID    = "ERR Invalid stream ID specified as stream command argument"
	errStreamStart = "ERR invalid start ID for the interval"
	errStreamEnd   = "ERR invalid end ID for the interval"
)

// streamID is an ID as a client writes it: "ms-seq", "ms", "ms-*", "-" or "+".
type streamID struct {
	keyspace.StreamID
	special bool // "-" or "+"
	anySeq  bool // "ms-*"
}

// parseStreamID parses an ID. missingSeq is the default sequence number.
//
// Redis falls back to strtoull for both numbers. It therefore accepts leading white space, a plus
// sign, and in the second number a minus sign, which wraps around. Parsing stops at a zero byte.
func parseStreamID(arg []byte, missingSeq uint64) (id streamID, ok bool) {
	const longest = 127
	if len(arg) > longest {
		return id, false
	}
	text := call.CString(arg)
	switch text {
	case "-":
		return streamID{special: true}, true
	case "+":
		return streamID{StreamID: keyspace.MaxStreamID, special: true}, true
	}
	ms, seq, dash := strings.Cut(text, "-")
	if id.MS, ok = parseUnsigned(ms); !ok {
		return id, false
	}
	switch {
	case !dash:
		id.Seq = missingSeq
	case seq == "*":
		id.anySeq = true
	default:
		id.Seq, ok = parseUnsigned(seq)
	}
	return id, ok
}

// parseUnsigned parses a number like Redis's string2ull.
func parseUnsigned(s string) (uint64, bool) {
	if n, ok := keyspace.ParseInt([]byte(s)); ok {
		return uint64(n), n >= 0
	}
	s = strings.TrimLeft(s, " \t\n\v\f\r")
	negative := false
	if s != "" && (s[0] == '+' || s[0] == '-') {
		negative = s[0] == '-'
		s = s[1:]
	}
	if s == "" {
		return 0, false
	}
	n := uint64(0)
	for _, d := range []byte(s) {
		if d < '0' || d > '9' || n > (math.MaxUint64-uint64(d-'0'))/10 {
			return 0, false
		}
		n = n*10 + uint64(d-'0')
	}
	if negative {
		n = -n
	}
	return n, true
}

// idArg parses argument i as an ID of an entry, or writes the error.
func idArg(c *call.Request, i int) (keyspace.StreamID, bool) {
	id, ok := strictStreamID(c.Args[i])
	if !ok {
		c.Error(errStreamID)
	}
	return id, ok
}

// strictStreamID parses the ID of an entry, whose sequence number may be left out.
func strictStreamID(arg []byte) (keyspace.StreamID, bool) {
	id, ok := parseStreamID(arg, 0)
	return id.StreamID, ok && !id.special && !id.anySeq
}

// idArgs parses the arguments from i on as IDs of entries, or writes the error.
func idArgs(c *call.Request, i int) ([]keyspace.StreamID, bool) {
	ids := make([]keyspace.StreamID, 0, len(c.Args)-i)
	for ; i < len(c.Args); i++ {
		id, ok := idArg(c, i)
		if !ok {
			return nil, false
		}
		ids = append(ids, id)
	}
	return ids, true
}

// boundArg parses argument i as a bound of an ID range, or writes the error. The prefix "(" makes
// the bound exclusive.
func boundArg(c *call.Request, i int, end bool) (keyspace.StreamID, bool) {
	missingSeq := uint64(0)
	if end {
		missingSeq = math.MaxUint64
	}
	arg := c.Args[i]
	exclusive := len(arg) > 1 && arg[0] == '('
	if exclusive {
		arg = arg[1:]
	}
	id, ok := parseStreamID(arg, missingSeq)
	switch {
	case !ok || id.anySeq || exclusive && id.special:
		c.Error(errStreamID)
		return id.StreamID, false
	case !exclusive:
		return id.StreamID, true
	case end:
		if id.StreamID, ok = id.Prev(); !ok {
			c.Error(errStreamEnd)
		}
	default:
		if id.StreamID, ok = id.Next(); !ok {
			c.Error(errStreamStart)
		}
	}
	return id.StreamID, ok
}

// replyID replies with an ID.
func replyID(c *call.Request, id keyspace.StreamID) {
	var buf [41]byte
	c.Bulk(id.Append(buf[:0]))
}

// replyEntry replies with an entry: its ID and its fields and values.
func replyEntry(c *call.Request, e *keyspace.StreamEntry) {
	if c.Discard {
		return
	}
	c.Array(2)
	replyContent(c, e)
}

// replyContent replies with the ID of an entry, and its fields and values.
func replyContent(c *call.Request, e *keyspace.StreamEntry) {
	replyID(c, e.ID)
	c.Array(2 * e.Fields)
	e.Each(func(field, value []byte) {
		c.Bulk(field)
		c.Bulk(value)
	})
}

// replyDelivered is like replyEntry, but adds the milliseconds since the previous delivery, and the
// delivery count.
func replyDelivered(c *call.Request, e *keyspace.StreamEntry, idle, count int64) {
	if c.Discard {
		return
	}
	c.Array(4)
	replyContent(c, e)
	c.Int(idle)
	c.Int(count)
}

// replyEntries replies with an array of up to count entries. Zero means no limit.
func replyEntries(c *call.Request, s *keyspace.Stream, start, end keyspace.StreamID, backwards bool, count int64) {
	mark, n := c.Mark(), int64(0)
	s.Walk(start, end, backwards, func(e *keyspace.StreamEntry) bool {
		replyEntry(c, e)
		n++
		return n != count
	})
	c.InsertArray(mark, int(n))
}

// replyOne replies with the entry that has the given ID, and reports whether it exists.
func replyOne(c *call.Request, s *keyspace.Stream, id keyspace.StreamID) (found bool) {
	s.Walk(id, id, false, func(e *keyspace.StreamEntry) bool {
		replyEntry(c, e)
		found = true
		return false
	})
	return found
}

// errSubcommand writes the error for a subcommand with invalid arguments.
func errSubcommand(c *call.Request) {
	sub := call.CString(c.Args[1])
	c.Error("ERR unknown subcommand or wrong number of arguments for '" + sub[:min(len(sub), 128)] +
		"'. Try " + strings.ToUpper(call.CString(c.Args[0])) + " HELP.")
}

// errNoGroup writes the error for a missing key or group. where is appended to the text.
func errNoGroup(c *call.Request, key, group []byte, where string) {
	c.Error(noGroup(key, group, where))
}

func noGroup(key, group []byte, where string) string {
	return call.ErrFormat("NOGROUP No such key '" + call.CString(key) + "' or consumer group '" + call.CString(group) + "'" + where)
}

// errNoSuchGroup writes the error for a missing group of an existing stream.
func errNoSuchGroup(c *call.Request, key, group []byte) {
	c.Error(call.ErrFormat("NOGROUP No such consumer group '" + call.CString(group) + "' for key name '" + call.CString(key) + "'"))
}

// xaddIDIndex returns the index of XADD's ID argument. The fields and values that follow it must
// not be mistaken for options.
func xaddIDIndex(args [][]byte) int {
	for i := 2; i < len(args); i++ {
		switch arg := args[i]; {
		case call.IsWord(arg, "MAXLEN"), call.IsWord(arg, "MINID"):
			if i+1 < len(args) && (call.CString(args[i+1]) == "~" || call.CString(args[i+1]) == "=") {
				i++
			}
			i++
		case call.IsWord(arg, "LIMIT"), call.IsWord(arg, "IDMPAUTO"):
			i++
		case call.IsWord(arg, "IDMP"):
			i += 2
		case call.IsWord(arg, "NOMKSTREAM"), isReferencePolicy(arg):
		default:
			return i
		}
	}
	return len(args)
}
