package fsm

import (
	"bytes"
	"strconv"
)

// A node that forwards a write may lose the primary's answer. The log then shows what has become of
// the write, because the primary marks its operations there (rules.Tickets):
//
//	#from <number> <first> <count>    the next operations are these of the batch with that number
//	#from <number> <index> =<reply>   the primary has answered this one without running it
//	#from <number> served             the next command is the batch's last, which had blocked
//
// The number is hexadecimal. As always, the entry omits the reads and the replies that the sender
// knew in advance. The lines have no effect on the state. Only the sender's replica uses them, to
// compute the lost replies (receipt.go). node/forward/settle.go explains when it may rely on that.

// BatchTicket identifies one attempt to run a forwarded batch. The zero value stands for none.
type BatchTicket struct {
	Number uint64 // Unique among the attempts of all nodes.
	Term   uint64 // The batch can take effect only in an entry of this Raft term.
}

const ticketLine, servedWord = "#from ", "served"

// Ticket returns the ticket of a batch that another node has sent.
func (u *Unit) Ticket() BatchTicket { return u.ticket }

// SetTicket makes the log identify the batch, and its last command if that blocks and is served later.
func (u *Unit) SetTicket(t BatchTicket) {
	if u.ticket = t; u.Waiter != nil {
		u.Waiter.ticket = t
	}
}

// Section returns the batch's operations from index from up to index to, for an entry that has only
// those, or has other commands between them. It shares the operations and the replies with u.
func (u *Unit) Section(from, to int) *Unit {
	p := u.Part(u.Ops[from:to]...)
	p.Reply, p.Flushed, p.Unsharded, p.ticket, p.first = u.Reply, u.Flushed, u.Unsharded, u.ticket, from
	if to == len(u.Ops) {
		p.Waiter = u.Waiter
	}
	return p
}

// appendTicket appends the lines that precede the batch's operations in an entry.
func (u *Unit) appendTicket(dst []byte) []byte {
	served := u.Waiter != nil && u.Waiter.Blocked()
	if u.ticket.Number == 0 || served && !u.Writes() { // The sender can repeat a blocked read.
		return dst
	}
	begin := func() []byte {
		return append(strconv.AppendUint(append(dst, ticketLine...), u.ticket.Number, 16), ' ')
	}
	if served {
		return append(begin(), servedWord+"\r\n"...)
	}
	for i := range u.Ops {
		if op := &u.Ops[i]; op.Raw != nil && !op.sentRaw {
			dst = append(strconv.AppendInt(begin(), int64(u.first+i), 10), " ="+escapeAs(string(op.Raw))+"\r\n"...)
		}
	}
	dst = append(strconv.AppendInt(begin(), int64(u.first), 10), ' ')
	return append(strconv.AppendInt(dst, int64(len(u.Ops)), 10), '\r', '\n')
}

// cutTicket returns the number in a line that appendTicket has written, and the words after it.
func cutTicket(line []byte) (number uint64, rest []byte) {
	word, rest, _ := bytes.Cut(line[len(ticketLine):], []byte(" "))
	number, _ = strconv.ParseUint(string(word), 16, 64) // No receipt has the number 0.
	return number, rest
}

// Effective returns what replicas apply of an entry that Raft has stored in the given term. That is
// only the header if the entry was built for another term (Header.Term). Whoever reads a shard's log
// must pass each entry through this function.
func Effective(entry []byte, term uint64) []byte {
	if h, body, err := ParseHeader(entry); err == nil && h.Term != 0 && h.Term != term {
		return entry[:len(entry)-len(body)]
	}
	return entry
}
