package fsm

import (
	"strconv"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// ONCE makes a write safe to retry: it runs the wrapped commands once, and stores their reply for
// later attempts with the same ID. This file limits the memory of that reply.
//
// Every replica builds the reply of ONCE, because it is stored. A reply can be far larger than the
// data, so from rules.BoundedReplies on, a replica stops building one that is too long to be stored,
// unless it has a client and the memory for it. What is stored must not depend on that choice.

// onceHuge is the length above which ONCE stores only that its reply was longer. It must be well
// below the size at which a resp.Writer first asks for room.
const onceHuge = 2 * maxOnceReply

// onceReply collects the reply of the commands that ONCE wraps.
type onceReply struct {
	resp.Writer
	bounded bool
	huge    bool // It has exceeded onceHuge, and may be incomplete.
}

func newOnceReply(c *frame, proto int) *onceReply {
	r := &onceReply{Writer: resp.Writer{Proto: proto}, bounded: c.Rules().Has(rules.BoundedReplies)}
	if client := c.Writer; r.bounded {
		// The writer asks this before it allocates a large buffer. client.Discard is set on a
		// replica that has no client for the reply.
		r.Room = func(bytes int64) bool {
			r.huge = true
			return !client.Discard && (client.Room == nil || client.Room(2*bytes)) // passTo copies it.
		}
	}
	return r
}

// passTo gives the reply to the client, or reports that there was no memory for it.
func (r *onceReply) passTo(client *resp.Writer) {
	if r.Full && !client.Discard {
		client.Full, client.Discard = true, true
	}
	client.Raw(r.Buf)
	client.Errors += r.Errors
}

// kept returns what is stored for a retry: the RESP version and the reply or, above maxOnceReply,
// onceLong and its length. Above onceHuge, even the length is left out, because a replica that has
// stopped building the reply does not know it.
func (r *onceReply) kept() []byte {
	switch {
	case r.huge || r.bounded && len(r.Buf) > onceHuge:
		return strconv.AppendInt(append([]byte{onceLong}, "more than "...), onceHuge, 10)
	case len(r.Buf) > knob.OnceReply.Of(maxOnceReply):
		return strconv.AppendInt([]byte{onceLong}, int64(len(r.Buf)), 10)
	}
	return append([]byte{byte('0' + r.Proto)}, r.Buf...)
}
