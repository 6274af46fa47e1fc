package stringcmd

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/xxh3"
	"github.com/quorate/quorate/rules"
)

// Conditional writes provide compare-and-set: a client changes or deletes a value only if it is
// unchanged since the client read it. Large values can be compared by digest.

// condition is an IFEQ, IFNE, IFDEQ or IFDNE option. The zero value means no condition.
type condition struct {
	word   []byte // as the client wrote it
	want   []byte // the string, or its digest in text
	digest bool
	not    bool
}

// conditionOptions are the conditions of SET, which require a feature level.
var conditionOptions = []call.Option{
	{Word: "IFEQ", From: 3, Level: rules.LaterCommands},
	{Word: "IFNE", From: 3, Level: rules.LaterCommands},
	{Word: "IFDEQ", From: 3, Level: rules.LaterCommands},
	{Word: "IFDNE", From: 3, Level: rules.LaterCommands},
}

// take sets the condition from a keyword and its operand. It returns false for an unknown keyword.
func (w *condition) take(word, want []byte) bool {
	eq, ne := call.IsWord(word, "IFEQ"), call.IsWord(word, "IFNE")
	digestEq, digestNe := call.IsWord(word, "IFDEQ"), call.IsWord(word, "IFDNE")
	if !eq && !ne && !digestEq && !digestNe {
		return false
	}
	*w = condition{word: word, want: want, digest: digestEq || digestNe, not: ne || digestNe}
	return true
}

func (w *condition) isSet() bool { return w.word != nil }

// valid reports whether the digest, if any, is well-formed. From rules.DigestLater on, that matters
// only if the key holds a string.
func (w *condition) valid(c *call.WriteCall, key []byte) bool {
	if !w.digest {
		return true
	}
	if _, ok := parseDigest(w.want); ok {
		return true
	}
	e := c.Peek(key)
	return c.Rules().Has(rules.DigestLater) && (e == nil || e.Kind() != keyspace.KindString)
}

// met reports whether the string at key meets the condition. A missing key equals no value. ok is
// false if met has written WRONGTYPE.
func (w *condition) met(c *call.WriteCall, key []byte) (met, ok bool) {
	e := c.Visit(c.DB, c.SlotOf(key), key)
	switch {
	case e == nil:
		return w.not, true
	case e.Kind() != keyspace.KindString:
		c.Error(call.ErrWrongType)
		return false, false
	}
	var buf [20]byte
	value := e.Str(buf[:])
	same := bytes.Equal(value, w.want)
	if w.digest {
		sum, _ := parseDigest(w.want)
		same = xxh3.Sum64(value) == sum
	}
	return same != w.not, true
}

// parseDigest parses a digest in the format of DIGEST, in upper or lower case.
func parseDigest(text []byte) (sum uint64, ok bool) {
	if len(text) != 16 {
		return 0, false
	}
	sum, err := strconv.ParseUint(string(text), 16, 64)
	return sum, err == nil
}

// stringDigest implements DIGEST key.
//
// Source: Redis 8.4 docs for DIGEST. Reply: XXH3 of the string in hexadecimal
// digits, or null if the key is missing.
func stringDigest(c *call.ReadCall) {
	e, ok := c.FindKind(c.Args[1], keyspace.KindString)
	switch {
	case !ok:
	case e == nil:
		c.Null()
	default:
		var buf [20]byte
		sum := binary.BigEndian.AppendUint64(nil, xxh3.Sum64(e.Str(buf[:])))
		c.Bulk(hex.AppendEncode(nil, sum))
	}
}

// delifeq implements DELIFEQ key value.
//
// Source: Valkey 9.0 docs for DELIFEQ. Reply: whether the key was deleted, 1 or 0.
func delifeq(c *call.WriteCall) { (&condition{word: c.Args[0], want: c.Args[2]}).delete(c) }

// delex implements DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest].
//
// Source: Redis 8.4 docs for DELEX. Reply: as for DELIFEQ. Without a condition the value may be of
// any type.
func delex(c *call.WriteCall) {
	var w condition
	switch {
	case len(c.Args) == 2:
	case len(c.Args) != 4:
		c.Error(call.ErrArity("delex"))
		return
	case !w.take(c.Args[2], c.Args[3]):
		c.Error(call.ErrSyntax)
		return
	case !w.valid(c, c.Args[1]):
		c.Error(errDigest)
		return
	}
	w.delete(c)
}

// delete deletes the first key if it meets the condition.
func (w *condition) delete(c *call.WriteCall) {
	key := c.Args[1]
	if w.isSet() {
		if met, ok := w.met(c, key); !ok {
			return
		} else if !met {
			c.Int(0)
			return
		}
	}
	if !c.Remove(key) {
		c.Int(0)
		return
	}
	c.Changed('g', "del", key)
	c.Propagate(wordDel, key)
	c.Int(1)
}
