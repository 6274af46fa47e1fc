package fsm

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"

	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// A script may use keys that it hasn't declared. On a server with several groups another one may have them, or a transaction has borrowed
// them. Then the script goes on as if there were no such keys, so that the others become known that it wants. All that it has done is taken
// back (savepoint.go), and the reply names the keys: whoever has sent it sends it again with these (Op.Also), which other groups lend then.
//
// The first choice was to try each script beforehand, on values that were copied: each call would have paid for the few that
// want more than they say.

// wantedKeys are those that a script has used and that aren't here.
type wantedKeys struct {
	neededKeys
	calls     int        // of commands, since the first of them
	questions []Question // about all keys: see script_all.go
	flushes   bool       // it calls FLUSHALL or FLUSHDB, for which all groups are held

	// Where all keys are here, it only collects calls of PUBSUB and COMMAND: see script_queries.go.
	queriesOnly bool
	final       bool // the step can no longer be undone
}

// A script that goes on without keys that it relies on may not come to an end.
const (
	maxWantedCalls = 100_000
	maxWanted      = 100_000
)

func (w *wantedKeys) any() bool { return w != nil && (len(w.keys)+len(w.questions) > 0 || w.flushes) }

// AnyKey returns the steps that must come first in an entry with scripts to have them use keys of other groups in a cluster: none if they may not.
func (sc *Scripting) AnyKey() []Op {
	if !sc.m.slotted || sc.m.anyKeyHere == nil || !sc.m.anyKeyHere() {
		return nil
	}
	return []Op{{Cmd: writeNamed("#ANYKEY"), Slot: -1, Args: [][]byte{[]byte("#anykey")}}}
}

// anyKey implements #anykey.
func anyKey(c *frame) { c.m.undeclaredKeys = true }

// spread reports whether scripts can find keys that they haven't declared elsewhere: in other groups, or lent to a transaction. writes says that they are in the log.
func (sc *Scripting) spread(writes bool) bool {
	m := sc.m
	if m.slotted && !(writes && m.undeclaredKeys || !writes && m.anyKeyHere != nil && m.anyKeyHere()) {
		return false
	}
	return (m.owned != nil && !m.owned.All() || m.KeyLoans.busy())
}

// lacking returns where keys are noted that the call needs and the group doesn't have; nil: it has to do with what is here. writes says that it is in the
// log. What only reads is there on one replica alone, so that a transaction which writes can't be undone because of it.
func lacking(c *frame, writes bool) *wantedKeys {
	m := c.m
	switch {
	case c.wanted != nil:
		return c.wanted.forKeys()
	case writes && m.savepoint != nil:
		return m.savepoint.wanted.forKeys()
	case !writes && m.inTx:
		return m.tx.wanted.forKeys()
	case writes || !m.level.Has(rules.ScriptKeys) || m.scratch == nil && !m.Scripting.spread(false):
		return nil
	}
	c.wanted = &wantedKeys{}
	return c.wanted
}

// forKeys returns w if it collects keys, else nil.
func (w *wantedKeys) forKeys() *wantedKeys {
	if w == nil || w.queriesOnly {
		return nil
	}
	return w
}

// wanted is lacking for what a script does.
func (h *scriptHost) wanted() *wantedKeys {
	if h.read.m.scratch != nil { // see beyond
		return nil
	}
	return lacking(h.read, h.write != nil)
}

// answer has the reply behind mark be what the call wants, if there is something.
func (w *wantedKeys) answer(c *Request, mark, errors int) {
	if w.any() {
		c.Buf, c.Errors = c.Buf[:min(mark, len(c.Buf))], errors
		w.reply(c.Writer)
	}
}

// here reports whether a key is where the call runs, and not lent to others.
func (l *KeyLoans) here(db int, key []byte, writes bool) bool {
	m := l.m
	if m.scratch != nil {
		return m.scratch.has(db, key)
	}
	return m.KeyLoans.step.has(db, key) || m.serves(int(hashslot.Of(key))) && m.KeyLoans.LentTo(db, key, writes) == 0
}

// note notes which of a command's keys aren't here, and refuses it if the script had better end.
func (w *wantedKeys) note(m *Machine, cmd *Command, args [][]byte, db int) (refused string) {
	op := Op{Cmd: cmd, Args: args, DB: db}
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if !m.KeyLoans.here(db, key, use.Writes) && db >= 0 && db < MostDatabases {
			w.add(db, bytes.Clone(key), Use{Writes: use.Writes})
		}
	})
	if w.any() {
		if w.calls++; w.calls > maxWantedCalls || len(w.keys) > maxWanted {
			return script.Abandon
		}
	}
	return ""
}

// wantsPrefix begins the reply of a script that wants keys. No other reply does: see distinguish.
const wantsPrefix = "WANTS "

// WantsStart is how a reply begins for which WantsOf is not nil.
const WantsStart = "-" + wantsPrefix

// reply writes what the script wants.
func (w *wantedKeys) reply(to *resp.Writer) {
	switch {
	case to.Discard:
	case w.flushes:
		to.Error("ERR " + scriptNeedsHold)
	default:
		to.Error(wantsPrefix + base64.RawStdEncoding.EncodeToString(appendQuestions(appendNeededKeys(nil, w.keys), w.questions)))
	}
}

// appendNeededKeys appends the number of keys, and of each the database, u8 1 if it may change, and its bytes.
func appendNeededKeys(dst []byte, keys []NeededKey) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(keys)))
	for i := range keys {
		k := &keys[i]
		dst = wire.AppendBytes(append(binary.AppendUvarint(dst, uint64(k.DB)), bitIf(k.Writes, 1)), k.Key)
	}
	return dst
}

// Wants is what a command or transaction wants that has changed nothing for want of it.
type Wants struct {
	Keys      []NeededKey // besides those that it names
	Questions []Question
}

// WantsOf returns what a reply says that its step wants; nil: the step has run.
func WantsOf(reply []byte) *Wants {
	if !bytes.HasPrefix(reply, []byte("-"+wantsPrefix)) {
		return nil
	}
	text := bytes.TrimSuffix(reply[1+len(wantsPrefix):], []byte("\r\n"))
	b := make([]byte, base64.RawStdEncoding.DecodedLen(len(text)))
	n, err := base64.RawStdEncoding.Decode(b, text)
	if err != nil {
		return nil
	}
	r := forwardReader{Reader: wire.Reader{Rest: b[:n]}}
	w := &Wants{r.neededKeys(), r.questions()}
	if r.Bad || len(w.Keys)+len(w.Questions) == 0 {
		return nil
	}
	return w
}

func (r *forwardReader) neededKeys() (keys []NeededKey) {
	for range r.Count() {
		k := NeededKey{DB: int(r.Number()), Writes: r.Byte() == 1, Key: r.Bytes()}
		if k.DB < 0 || k.DB >= MostDatabases {
			r.Fail()
		}
		keys = append(keys, k)
	}
	return keys
}

// distinguish makes sure that what a script replies of its own accord, behind mark, isn't taken for what it wants.
func distinguish(w *resp.Writer, mark int) {
	if reply := w.Buf[min(mark, len(w.Buf)):]; bytes.HasPrefix(reply, []byte("-"+wantsPrefix)) {
		text := bytes.Clone(reply[1:])
		w.Buf = append(append(w.Buf[:mark], "-ERR "...), text...)
	}
}
