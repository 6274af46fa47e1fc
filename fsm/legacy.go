package fsm

import (
	"bytes"
	"encoding/base64"

	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// A node that forwards an operation must learn whether to retry it, for example because its script
// needs keys of another shard. Result carries that status, but during a rolling upgrade the other
// side may not support it.
//
// Releases up to 0.7.0 have no Result, and recognize each status by the text of its reply. This file
// translates for their nodes and regions, and keeps the exported functions that they used.

// ReadsResults reports whether the node that has forwarded the batch understands AppendResults.
func (u *Unit) ReadsResults() bool { return u.readsResults }

// inferExtents finds the beginning of each reply by parsing those in buf, which begin at from. Their
// producer has not recorded that: it is a node of release 0.8.0 or earlier, or an implementation of
// transport.Group that was written for such a release.
func inferExtents(ops []Op, buf []byte, from int) {
	for i := range ops {
		// A connection command can have several replies.
		if ops[i].replyAt = from; ops[i].Raw != nil && bytes.HasPrefix(buf[from:], ops[i].Raw) {
			from += len(ops[i].Raw)
		} else {
			from += resp.Len(buf[from:])
		}
	}
}

// inferResults derives the results from the replies of an earlier release.
func (u *Unit) inferResults(replies []byte) {
	r := wire.Reader{Rest: replies}
	for i := range u.Ops {
		var reply []byte
		if u.multiClient() { // See PackReplies.
			r.Byte()
			r.Number()
			reply = r.Bytes()
		} else {
			n := resp.Len(r.Rest)
			reply, r.Rest = r.Rest[:n], r.Rest[n:]
		}
		if u.Ops[i].Raw == nil && len(reply) > 0 && reply[0] == '-' {
			u.Ops[i].Result = inferResult(reply)
		}
	}
}

func inferResult(reply []byte) Result {
	switch wants := WantsOf(reply); {
	case wants != nil:
		return wants.result()
	case HasStrayed(reply):
		return Result{Status: Skipped}
	case HasNoScript(reply):
		return Result{Status: NeedsScript}
	case NeedsHold(reply):
		return Result{Status: NeedsAllShards}
	case IsPanicReply(reply):
		return Result{Status: Panicked}
	case bytes.HasPrefix(bytes.TrimPrefix(reply[1:], []byte(errExecRefused)), []byte(errOtherHome)):
		return Result{Status: WrongRegion}
	case bytes.HasPrefix(reply, []byte("-OOM")):
		return Result{Status: Refused}
	}
	return Result{}
}

// inferMoved reports whether a blocked command that has waited on another node must be sent again,
// because its slot has left that shard. Such a command runs no script, so its reply cannot be
// forged.
func inferMoved(reply []byte) bool { return HasStrayed(reply) }

// EscapeReplies alters the errors of scripts that a region of an earlier release would take for a
// request for keys (wantsPrefix). That region's feature level is independent of this one's.
func (u *Unit) EscapeReplies() {
	if u.Reply.Errors == 0 {
		return
	}
	var w resp.Writer
	for i, reply := range u.Replies(0) {
		mark := len(w.Buf)
		u.Ops[i].replyAt = mark
		if w.Raw(reply); u.Ops[i].Result.Wants == nil {
			distinguish(&w, mark)
		}
	}
	u.Reply.Buf = w.Buf
}

// wantsPrefix starts the error with which an operation requests what it lacks (Wants): keys that it
// has not declared, or the replies to commands that its shard cannot answer alone, such as KEYS or
// PUBSUB. The request follows in base64.
const wantsPrefix = "WANTS "

// WantsStart is the prefix of every reply for which WantsOf is not nil.
//
// Deprecated: Use Op.Result, because a script can return any reply.
const WantsStart = "-" + wantsPrefix

// text returns the error that carries the request.
func (w *Wants) text() string {
	return wantsPrefix + base64.RawStdEncoding.EncodeToString(w.append(nil))
}

// distinguish prefixes ERR to a script's own reply, which starts at mark, if it could be mistaken
// for a request for keys.
func distinguish(w *resp.Writer, mark int) {
	if reply := w.Buf[min(mark, len(w.Buf)):]; bytes.HasPrefix(reply, []byte("-"+wantsPrefix)) {
		text := bytes.Clone(reply[1:])
		w.Buf = append(append(w.Buf[:mark], "-ERR "...), text...)
	}
}

// distinguishResult keeps a script's own error, which starts at mark, from being taken for a
// request to run the script again. Below the feature level rules.TypedResults, nodes may still
// decide that from the text, and a script can return any text.
//
// It always calls distinguish. If the script has written, a retry would repeat its writes, so it
// also extends any other error that would cause one, until the text no longer matches. The level
// decides, and not the node's release, because ONCE, which makes retries idempotent, stores the
// reply, so that must be the same on all replicas.
func (h *scriptHost) distinguishResult(mark int) {
	if h.rules().Has(rules.TypedResults) {
		return
	}
	w := h.read.Writer
	distinguish(w, mark)
	reply := w.Buf[min(mark, len(w.Buf)):]
	if h.write == nil || !h.wrote || !RunsAgain(reply) || !h.write.Rules().Has(rules.FinalScriptErrors) {
		return
	}
	if NeedsHold(reply) {
		w.Buf = append(w.Buf[:mark], bytes.Replace(reply, []byte(scriptNeedsHold), []byte(errScriptHold), 1)...)
		return
	}
	w.Buf = append(bytes.TrimSuffix(w.Buf, []byte("\r\n")), " (returned by the script)\r\n"...)
}

// WantsOf decodes the request in a reply, or returns nil.
//
// Deprecated: Use Op.Result, because a script can return any reply.
func WantsOf(reply []byte) *Wants {
	if !bytes.HasPrefix(reply, []byte(WantsStart)) {
		return nil
	}
	text := bytes.TrimSuffix(reply[1+len(wantsPrefix):], []byte("\r\n"))
	b := make([]byte, base64.RawStdEncoding.DecodedLen(len(text)))
	n, err := base64.RawStdEncoding.Decode(b, text)
	if err != nil {
		return nil
	}
	r := forwardReader{Reader: wire.Reader{Rest: b[:n]}}
	w := r.wants()
	if r.Bad || len(w.Keys)+len(w.Questions) == 0 {
		return nil
	}
	return w
}

// RunsAgain reports whether reply is that of an operation which should run again.
//
// Deprecated: Use Op.Result, because a script can return any reply.
func RunsAgain(reply []byte) bool {
	return len(reply) > 0 && reply[0] == '-' && (WantsOf(reply) != nil || HasStrayed(reply) || HasNoScript(reply) || NeedsHold(reply))
}

// HasStrayed reports whether reply is the error Strayed, which an operation gets if it was skipped,
// for example because its slot has left the shard.
//
// Deprecated: Use Op.Result, because a script can return any reply.
func HasStrayed(reply []byte) bool {
	return len(reply) == len(Strayed)+3 && reply[0] == '-' && string(reply[1:len(Strayed)+1]) == Strayed
}

// HasNoScript reports whether reply is that of a script which is not cached.
//
// Deprecated: Use Op.Result, because a script can return any reply.
func HasNoScript(reply []byte) bool {
	return len(reply) == len(errNoScript)+3 && string(reply[1:len(errNoScript)+1]) == errNoScript
}

// NeedsHold reports whether reply is that of a script which needs all shards.
//
// Deprecated: Use Op.Result, because a script can return any reply.
func NeedsHold(reply []byte) bool {
	return len(reply) > 0 && reply[0] == '-' && bytes.Contains(reply, []byte(scriptNeedsHold)) && !bytes.Contains(reply, []byte(errScriptHold))
}

// WasKilled reports whether reply is that of a killed script.
//
// Deprecated: Use Op.Result, because a script can return any reply.
func WasKilled(reply []byte) bool { return bytes.HasPrefix(reply, []byte("-"+killedPrefix)) }

// IsPanicReply reports whether reply is that of a command which has panicked.
//
// Deprecated: Use Op.Result, because a script can return any reply.
func IsPanicReply(reply []byte) bool { return string(reply) == "-"+errPoison+"\r\n" }

// EndsAfter treats the operations after index i as not run, so that the caller can drop their
// replies, which are in later. It changes nothing and returns false if one of them may have
// written, or the batch is blocked.
//
// Deprecated: Use CanEndAfter.
func (u *Unit) EndsAfter(i int, later [][]byte) bool {
	if u.Waiter != nil && u.Waiter.Blocked() {
		return false
	}
	failed := 0
	for j, reply := range later {
		if j >= len(u.Ops)-i-1 || u.Ops[i+1+j].Writes() && !u.ReadOnly && !HasStrayed(reply) {
			return false
		}
		if reply[0] == '-' {
			failed++
		}
	}
	u.EndAt(i + 1)
	u.Reply.Errors = max(u.Reply.Errors-failed, 0)
	return true
}
