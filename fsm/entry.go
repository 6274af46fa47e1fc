package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
)

// A log entry is AOF text: annotation lines, which begin with "#" and which
// Redis's AOF loader skips, and write commands as RESP arrays. A dumped log can
// be read by a person and parsed by Redis. A binary format would need an encoder and a tool of its own.
//
//	#q2 <time> <seed> <origin> <sequence> <expire> <applied> <chain>\r\n   always first, or
//	#q3 <level> and the same, and <term> if it is known
//	#from <number> ...\r\n                               before a forwarded batch, see ticket.go
//	#watch <index>\r\n                                   before a MULTI
//	#slot <slot>\r\n                                     before a MULTI, of its keys
//	#slots <slot> ...\r\n                                before a command or a MULTI whose keys lie in several
//	#held <number>\r\n                                  before what belongs to a command about all keys, such as FLUSHALL, at several groups
//	#as =|+ <rules>\r\n                                before a command, see run_as.go
//	#evict\r\n                                         before a DEL, see evict.go
//	#<internal command> <arguments>\r\n                  see internal.go and lending_steps.go
//	*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n            and so on
//
// time is Unix ms; seed, origin and chain are hexadecimal. level is that of the rules by which the entry is
// applied (package rules); with "q2" it is the first. A machine that doesn't know it must stop.

// Header is the first line of an entry.
type Header struct {
	Rules  rules.Level // 0: the first
	Time   int64       // Unix ms by the leader's clock, never before an earlier entry's
	Seed   uint64      // of everything random in the entry
	Origin uint64      // the process that proposed it, drawn at its start
	Seq    uint64      // counts the entries of an origin
	Expire int         // how many expired keys the entry deletes at the most

	// Applied is the last entry that the proposer had applied when it made this
	// one, and Chain its rolling digest then. A replica that has applied the
	// same entry compares: a difference is found a few entries after it arose.
	// 0: not said.
	Applied uint64
	Chain   uint64

	// Term, unless it is 0, is the only Raft term in which the entry has an effect. It requires
	// rules.Tickets. See Effective.
	Term uint64

	// CaptureRoom, unless it is 0, is how many bytes change captures may add with values
	// (capture_memory.go). It requires rules.CountedMemory. It is in the header because keys expire
	// before the entry's operations run.
	CaptureRoom int64
}

// ErrEntry is returned for an entry that this binary can't understand. The node
// must stop: to go on would let replicas diverge.
var ErrEntry = errors.New("log entry can't be understood by this version")

const entryVersion, entryWithLevel, acrossLine, heldLine = "#q2 ", "#q3 ", "#slots", "#held"

// AppendHeader appends the header line.
func AppendHeader(dst []byte, h Header) []byte {
	if h.Rules > rules.First {
		dst = append(dst, entryWithLevel...)
		dst = strconv.AppendInt(dst, int64(h.Rules), 10)
		dst = append(dst, ' ')
	} else {
		dst = append(dst, entryVersion...)
	}
	dst = strconv.AppendInt(dst, h.Time, 10)
	dst = append(dst, ' ')
	dst = strconv.AppendUint(dst, h.Seed, 16)
	dst = append(dst, ' ')
	dst = strconv.AppendUint(dst, h.Origin, 16)
	dst = append(dst, ' ')
	dst = strconv.AppendUint(dst, h.Seq, 10)
	dst = append(dst, ' ')
	dst = strconv.AppendInt(dst, int64(h.Expire), 10)
	dst = append(dst, ' ')
	dst = strconv.AppendUint(dst, h.Applied, 10)
	dst = append(dst, ' ')
	if dst = strconv.AppendUint(dst, h.Chain, 16); h.Term != 0 || h.CaptureRoom != 0 {
		dst = strconv.AppendUint(append(dst, ' '), h.Term, 10)
	}
	if h.CaptureRoom != 0 {
		dst = strconv.AppendInt(append(dst, ' '), h.CaptureRoom, 10)
	}
	return append(dst, '\r', '\n')
}

// AppendUnit appends the write commands of a unit, with relative times made
// absolute as of now. db is the database selected so far in the entry; the one
// selected at the end is returned. applied is the index on which the decision
// about watched keys rests.
func AppendUnit(dst []byte, u *Unit, db int, now int64, applied uint64) ([]byte, int) {
	u.storeReads(false)
	dst = u.appendTicket(dst)
	for i := range u.Ops {
		op := &u.Ops[i]
		switch {
		case op.Borrowed != nil:
			dst, db = appendBorrowed(dst, op, db, now, applied)
		case op.Tx == nil:
			dst, db = appendOp(dst, op, db, now)
		case op.Writes():
			if op.Watch != nil {
				op.decided = applied
				dst = append(dst, "#watch "...)
				dst = strconv.AppendUint(dst, applied, 10)
				dst = append(dst, '\r', '\n')
			}
			if op.Slot >= 0 {
				// Its reads, which aren't in the entry, can be all that has keys.
				dst = append(dst, "#slot "...)
				dst = strconv.AppendInt(dst, int64(op.Slot), 10)
				dst = append(dst, '\r', '\n')
			}
			dst = appendAcross(dst, op.Across)
			dst = append(dst, "*1\r\n$5\r\nMULTI\r\n"...)
			dst, db = appendTx(dst, op.Tx, db, now)
			dst = append(dst, "*1\r\n$4\r\nEXEC\r\n"...)
		}
	}
	return dst, db
}

// AppendHeld appends the line that names the hold to which the next unit belongs. It has no effect: who reads the logs of all groups finds by it
// what was one command.
func AppendHeld(dst []byte, hold uint64) []byte {
	return append(strconv.AppendUint(append(dst, heldLine+" "...), hold, 10), '\r', '\n')
}

func appendAcross(dst []byte, slots []uint16) []byte {
	if len(slots) == 0 {
		return dst
	}
	dst = append(dst, acrossLine...)
	for _, s := range slots {
		dst = strconv.AppendUint(append(dst, ' '), uint64(s), 10)
	}
	return append(dst, '\r', '\n')
}

// appendTx appends the writes and the messages of a transaction to an entry.
func appendTx(entry []byte, tx []Op, db int, now int64) ([]byte, int) {
	for i := range tx {
		if tx[i].Cmd != publishCommand {
			entry, db = appendOp(entry, &tx[i], db, now)
		} else if h, _, _ := ParseHeader(entry); h.Rules.Has(rules.LoggedMessages) {
			entry = appendCommand(entry, tx[i].Args)
		}
	}
	return entry, db
}

func appendOp(dst []byte, op *Op, db int, now int64) ([]byte, int) {
	if op.Cmd == nil || op.Cmd.Write == nil {
		return dst, db
	}
	if op.Cmd != evictCommand && op.Args[0][0] == '#' && !op.Cmd.Binary {
		dst = append(dst, bytes.Join(op.Args, []byte(" "))...)
		return append(dst, '\r', '\n'), db
	}
	if op.RunAs != nil {
		dst = appendAs(dst, op.RunAs)
	}
	dst = appendAcross(dst, op.Across)
	if op.DB != db {
		n := strconv.Itoa(op.DB)
		dst = redcon.AppendArray(dst, 2)
		dst = redcon.AppendBulkString(dst, "SELECT")
		dst = redcon.AppendBulkString(dst, n)
		db = op.DB
	}
	if op.Cmd == evictCommand {
		dst = append(dst, evictLine+"\r\n"...)
	}
	args := op.Args
	if op.Cmd.Log != nil {
		args = op.Cmd.Log(args, now)
	}
	if op.Sent != nil && &args[0] == &op.Args[0] && len(args) == len(op.Args) {
		if knob.SelfChecks && !bytes.Equal(op.Sent, appendCommand(nil, args)) {
			panic(fmt.Sprintf("%q were sent as %q", args, op.Sent))
		}
		return append(dst, op.Sent...), db
	}
	return appendCommand(dst, args), db
}

// appendCommand appends a command as a RESP array.
func appendCommand(dst []byte, args [][]byte) []byte {
	const manyArgs, bulkFraming = 64, 10
	if len(args) > manyArgs { // Growing step by step would leave five times the size as garbage.
		size := 0
		for _, a := range args {
			size += len(a) + bulkFraming
		}
		dst = slices.Grow(dst, size)
	}
	dst = redcon.AppendArray(dst, len(args))
	for _, a := range args {
		dst = redcon.AppendBulk(dst, a)
	}
	return dst
}

// ParseHeader reads the first line of an entry and returns the rest.
func ParseHeader(data []byte) (h Header, rest []byte, err error) {
	line, rest, ok := bytes.Cut(data, []byte("\r\n"))
	withLevel := bytes.HasPrefix(line, []byte(entryWithLevel))
	if !ok || !withLevel && !bytes.HasPrefix(line, []byte(entryVersion)) {
		return h, nil, fmt.Errorf("%w: header %.40q", ErrEntry, data)
	}
	fields := line[len(entryVersion):]
	next := func(base int) (n uint64) {
		var field []byte
		field, fields, _ = bytes.Cut(fields, []byte(" "))
		n, perr := strconv.ParseUint(string(field), base, 64)
		if perr != nil && err == nil {
			err = fmt.Errorf("%w: header %.120q", ErrEntry, line)
		}
		return n
	}
	h.Rules = rules.First
	if withLevel {
		h.Rules = rules.Level(next(10))
		if unknown := rules.Check("a log entry", h.Rules); unknown != nil && err == nil {
			return h, nil, fmt.Errorf("%w: %w", ErrEntry, unknown)
		}
	}
	h.Time = int64(next(10))
	h.Seed, h.Origin, h.Seq = next(16), next(16), next(10)
	h.Expire = int(next(10))
	if h.Applied, h.Chain = next(10), next(16); len(fields) > 0 && h.Rules.Has(rules.Tickets) {
		h.Term = next(10)
	}
	if len(fields) > 0 && h.Rules.Has(rules.CountedMemory) {
		h.CaptureRoom = int64(next(10))
	}
	if err == nil && (len(fields) > 0 || h.Time < 0 || h.CaptureRoom < 0 || h.Expire < 0 || h.Rules < rules.First) {
		err = fmt.Errorf("%w: header %.120q", ErrEntry, line)
	}
	return h, rest, err
}
