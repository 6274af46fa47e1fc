package streamcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
)

const (
	errStreamZero      = "ERR The ID specified in XADD must be greater than 0-0"
	errStreamExhausted = "ERR The stream has exhausted the last possible ID, unable to add more items"
	errStreamSmaller   = "ERR The ID specified in XADD is equal or smaller than the target stream top item"
	errStreamLarge     = "ERR Elements are too large to be stored"
	errTrimBoth        = "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
	errTrimMaxLen      = "ERR The MAXLEN argument must be >= 0."
	errTrimLimit       = "ERR The LIMIT argument must be >= 0."
	errTrimNoStrategy  = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
	errTrimMissing     = "ERR syntax error, XTRIM must be called with a trimming strategy"
	errTrimExactLimit  = "ERR syntax error, LIMIT cannot be used without the special ~ option"
)

// addOptions are the arguments of XADD and XTRIM before the ID.
type addOptions struct {
	trims      bool
	trim       keyspace.StreamTrim
	trimAt     int  // The index of the threshold argument.
	policy     bool // KEEPREF, DELREF or ACKED was given.
	noMkStream bool
	idempotent bool     // IDMP or IDMPAUTO was given.
	producer   []byte   // The producer ID.
	message    []byte   // The idempotent ID, or nil to derive it from the content.
	idAt       int      // The index of the ID argument, or len(Args) if there is none.
	id         streamID // The ID, unless auto is set.
	auto       bool     // The ID is "*".
}

// parseAddOptions parses the options of XADD (with withID, up to the ID) or XTRIM, or
// writes the error.
//
// Source: Redis 8.2 docs for XADD and XTRIM.
func parseAddOptions(c *call.WriteCall, withID bool) (o addOptions, ok bool) {
	limitGiven := false
	i := 2
options:
	for ; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch arg := c.Args[i]; {
		case withID && call.CString(arg) == "*":
			o.auto = true
			break options
		case more > 0 && (call.IsWord(arg, "MAXLEN") || call.IsWord(arg, "MINID")):
			if o.trims {
				c.Error(errTrimBoth)
				return o, false
			}
			o.trims, o.trim.ByID = true, call.IsWord(arg, "MINID")
			if operator := call.CString(c.Args[i+1]); more >= 2 && (operator == "~" || operator == "=") {
				o.trim.Approx = operator == "~"
				i++
			}
			i++
			o.trimAt = i
			if !threshold(&c.Request, i, &o.trim) {
				return o, false
			}
		case more > 0 && call.IsWord(arg, "LIMIT"):
			i++
			if o.trim.Limit, ok = c.IntArg(i); !ok {
				return o, false
			}
			if o.trim.Limit < 0 {
				c.Error(errTrimLimit)
				return o, false
			}
			limitGiven = true
		case !o.policy && isReferencePolicy(arg):
			o.policy = true
			o.trim.References, _ = referencePolicy(arg)
		case withID && call.IsWord(arg, "NOMKSTREAM"):
			o.noMkStream = true
		case withID && (more > 0 && call.IsWord(arg, "IDMPAUTO") || more > 1 && call.IsWord(arg, "IDMP")):
			auto := call.IsWord(arg, "IDMPAUTO")
			switch {
			case o.idempotent:
				c.Error(errIdmpTwice)
				return o, false
			case len(c.Args[i+1]) == 0 && auto:
				c.Error(errAutoNoProducer)
				return o, false
			case len(c.Args[i+1]) == 0:
				c.Error(errNoProducer)
				return o, false
			case !auto && len(c.Args[i+2]) == 0:
				c.Error(errNoMessageID)
				return o, false
			}
			i++
			o.idempotent, o.producer = true, c.Args[i]
			if !auto {
				i++
				o.message = c.Args[i]
			}
		case withID:
			if o.id, ok = parseStreamID(arg, 0); !ok || o.id.special {
				c.Error(errStreamID)
				return o, false
			}
			if o.idempotent && !replaysProducers(c) {
				c.Error(errIdmpExplicitID)
				return o, false
			}
			break options
		default:
			c.Error(call.ErrSyntax)
			return o, false
		}
	}
	o.idAt = i
	return o, checkTrim(&c.ReadCall, &o, withID, limitGiven)
}

// threshold parses argument i as the value of MAXLEN or MINID, or writes the error.
func threshold(c *call.Request, i int, t *keyspace.StreamTrim) (ok bool) {
	if t.ByID {
		t.MinID, ok = idArg(c, i)
		return ok
	}
	t.MaxLen, ok = c.IntArg(i)
	if ok && t.MaxLen < 0 {
		c.Error(errTrimMaxLen)
		return false
	}
	return ok
}

// checkTrim checks that the trimming options are compatible. It also sets the default LIMIT for
// approximate trimming, which is 100 full nodes.
func checkTrim(c *call.ReadCall, o *addOptions, withID, limitGiven bool) bool {
	switch {
	case o.trim.Limit != 0 && !o.trims:
		c.Error(errTrimNoStrategy)
	case !withID && !o.trims:
		c.Error(errTrimMissing)
	case limitGiven && !o.trim.Approx:
		c.Error(errTrimExactLimit)
	default:
		if o.trim.Approx && !limitGiven {
			const byDefault, most = 10_000, 1_000_000
			o.trim.Limit = 100 * int64(c.Limits().StreamNodeMaxEntries)
			if o.trim.Limit <= 0 {
				o.trim.Limit = byDefault
			}
			o.trim.Limit = min(o.trim.Limit, most)
		}
		return true
	}
	return false
}

// xadd implements XADD key [NOMKSTREAM] [<MAXLEN | MINID> [= | ~] threshold
// [LIMIT count]] <* | id> field value [field value ...]. Reply: the ID of the
// entry, or null with NOMKSTREAM if there is no stream.
//
// Source: Redis 8.6 docs for XADD.
func xadd(c *call.WriteCall) {
	o, ok := parseAddOptions(c, true)
	if !ok {
		return
	}
	pairs := c.Args[min(o.idAt+1, len(c.Args)):]
	if len(pairs) < 2 || len(pairs)%2 != 0 {
		c.Error(call.ErrArity("xadd"))
		return
	}
	if !o.auto && !o.id.anySeq && o.id.IsZero() {
		c.Error(errStreamZero)
		return
	}
	key := c.Args[1]
	s, ok := modifyStream(c, key)
	isNew := s == nil
	switch {
	case !ok:
		return
	case isNew && o.noMkStream:
		c.Null()
		return
	case isNew:
		s = &keyspace.Stream{}
	}
	var message keyspace.ProducedID
	if o.idempotent {
		if message = o.producedID(pairs); o.auto && replyIfDuplicate(c, s, message) {
			return
		}
		// This is a retry of a message that this server does not remember.
		if o.auto && !isNew && replaysProducers(c) {
			c.Null()
			return
		}
	}
	shared, shares := sharedStreamAt(c, key)
	id, errText := newID(c, s, &o)
	if shares && errText == "" && (o.auto || o.id.anySeq) {
		if id = regionalID(c, id); id.IsZero() {
			errText = errStreamExhausted
		}
	}
	if errText == "" && !s.Fits(pairs) {
		errText = errStreamLarge
	}
	if errText != "" {
		c.Error(errText)
		return
	}
	if isNew {
		c.Put(key, keyspace.NewStreamValue(s))
	}
	if s.Add(id, pairs, c.Limits()); shares {
		shared.added(cells.EntryName(id))
		o.trim.Gone = shared.removed
	}
	if o.idempotent {
		p := s.ModifyProducers()
		p.Remember(message, id, producedAt(c, id))
		p.Added++
	}
	replyID(&c.Request, id)
	c.Changed('t', "xadd", key)
	if o.policy || o.idempotent {
		if c.Propagating() {
			c.Propagate(append([][]byte{c.Args[0], key, id.Append(nil)}, pairs...)...)
		}
		if o.trims && (entryDeletion{c, s, o.trim.References}).trim(o.trim) > 0 {
			c.Notify('t', "xtrim", key)
		}
		return
	}
	if o.trims && s.Trim(o.trim) > 0 {
		c.Notify('t', "xtrim", key)
	}
	if c.Propagating() {
		args := trimmedArgs(c, s, &o)
		if o.auto || o.id.anySeq {
			args[o.idAt] = id.Append(nil)
		}
		c.Propagate(args...)
	}
}

// trimmedArgs returns a copy of the arguments of XADD or XTRIM for propagation. It replaces
// approximate trimming, which depends on the stream's memory layout, with its exact outcome.
func trimmedArgs(c *call.WriteCall, s *keyspace.Stream, o *addOptions) [][]byte {
	args := append([][]byte(nil), c.Args...)
	if o.trims && o.trim.Approx {
		args[o.trimAt-1] = []byte("=")
		if o.trim.ByID {
			args[o.trimAt] = s.OldestID().Append(nil)
		} else {
			args[o.trimAt] = strconv.AppendInt(nil, int64(s.Len()), 10)
		}
	}
	return args
}

// newID returns the ID of the entry that XADD adds, or an error reply.
func newID(c *call.WriteCall, s *keyspace.Stream, o *addOptions) (id keyspace.StreamID, errText string) {
	last := s.LastID()
	if last == keyspace.MaxStreamID {
		return id, errStreamExhausted
	}
	switch {
	case o.auto:
		id, _ = s.NextID(c.Clock())
	case o.id.anySeq && o.id.MS == last.MS:
		// On overflow, the ID wraps around and is rejected below.
		id = keyspace.StreamID{MS: last.MS, Seq: last.Seq + 1}
	default:
		id = o.id.StreamID
	}
	if !last.Less(id) {
		return id, errStreamSmaller
	}
	return id, ""
}

// xtrim implements XTRIM key <MAXLEN | MINID> [= | ~] threshold [LIMIT count].
// Reply: how many entries were removed.
//
// Source: Redis 7.0 docs for XTRIM.
func xtrim(c *call.WriteCall) {
	o, ok := parseAddOptions(c, false)
	if !ok {
		return
	}
	s, ok := modifyStream(c, c.Args[1])
	if !ok {
		return
	}
	if shared, is := sharedStreamAt(c, c.Args[1]); is {
		o.trim.Gone = shared.removed
	}
	if s != nil && c.IsCapture(c.Args[1]) {
		if o.trim.References != keyspace.KeepReferences {
			c.Error(errCaptureTrim)
			return
		}
		o.trim.Gone = s.SetMaxDeletedID
	}
	removed := int64(0)
	switch {
	case s == nil:
	case o.policy:
		c.PropagateNothing()
		removed = entryDeletion{c, s, o.trim.References}.trim(o.trim)
	default:
		removed = s.Trim(o.trim)
	}
	if removed > 0 {
		c.Changed('t', "xtrim", c.Args[1])
		c.AddChanges(int(removed) - 1)
		if c.Propagating() && !o.policy {
			c.Propagate(trimmedArgs(c, s, &o)...)
		}
	}
	c.Int(removed)
}

// xdel implements XDEL key id [id ...]. Reply: the number of deleted entries. The key remains even
// if the stream becomes empty.
//
// Source: Redis 7.0 docs for XDEL.
func xdel(c *call.WriteCall) {
	s, ok := modifyStream(c, c.Args[1])
	if !ok {
		return
	}
	if s == nil {
		c.Int(0)
		return
	}
	ids, ok := idArgs(&c.Request, 2)
	if !ok {
		return
	}
	removed := int64(0)
	for _, id := range ids {
		if s.Delete(id) {
			removed++
		}
	}
	if removed > 0 {
		c.Changed('t', "xdel", c.Args[1])
		c.AddChanges(int(removed) - 1)
	}
	c.Int(removed)
}

// xsetid implements XSETID key last-id [ENTRIESADDED entries_added]
// [MAXDELETEDID max_deleted_entry_id].
//
// Source: Redis 7.0 docs for XSETID.
func xsetid(c *call.WriteCall) {
	id, ok := idArg(&c.Request, 2)
	if !ok {
		return
	}
	added, maxDeleted := int64(-1), keyspace.StreamID{}
	for i := 3; i < len(c.Args); i += 2 {
		switch {
		case call.IsWord(c.Args[i], "ENTRIESADDED") && i+1 < len(c.Args):
			if added, ok = c.IntArg(i + 1); !ok {
				return
			}
			if added < 0 {
				c.Error("ERR entries_added must be positive")
				return
			}
		case call.IsWord(c.Args[i], "MAXDELETEDID") && i+1 < len(c.Args):
			if maxDeleted, ok = idArg(&c.Request, i+1); !ok {
				return
			}
			if id.Less(maxDeleted) {
				c.Error("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
				return
			}
		default:
			c.Error(call.ErrSyntax)
			return
		}
	}
	s, ok := modifyStream(c, c.Args[1])
	switch {
	case !ok:
		return
	case s == nil:
		c.Error(call.ErrNoSuchKey)
		return
	case s.Len() > 0 && id.Less(s.TopID()):
		c.Error("ERR The ID specified in XSETID is smaller than the target stream top item")
		return
	case s.Len() > 0 && added != -1 && int64(s.Len()) > added:
		c.Error("ERR The entries_added specified in XSETID is smaller than the target stream length")
		return
	}
	s.SetLastID(id)
	if added != -1 {
		s.SetAdded(added)
	}
	if !maxDeleted.IsZero() {
		s.SetMaxDeletedID(maxDeleted)
	}
	c.OK()
	changedQuietly(c, c.Args[1])
	c.Notify('t', "xsetid", c.Args[1])
}
