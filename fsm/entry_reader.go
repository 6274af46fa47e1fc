package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// stepReader parses the operations in an entry's body, which contains only writes and the messages
// of transactions. It parses a few at a time into reused buffers, so that they stay in the CPU's L1
// cache until they have run.
type stepReader struct {
	body []byte // The unread part. Arguments are slices of it.

	// receipts selects the ticket lines that are returned, as operations with only Raw set. It may be nil.
	receipts *Receipts

	ops      []Op
	args     [][]byte // Backs the arguments of ops.
	usedOps  int      // The peak length of ops during this entry.
	usedArgs int
	tx       *txBuffers // Nil until the entry's first transaction.

	db     int
	watch  int64
	slot   int
	evict  bool
	as     *RunAs
	across []uint16
	before *Command // The previous command, if its name is one word. Commands often repeat.
	word   []byte   // Its name as spelled in the entry.
}

// txBuffers back the transactions of one entry, which may be of any length.
type txBuffers struct {
	ops  []Op
	args [][]byte
}

// idleTxBuffers holds only cleared memory, so it cannot influence the state.
var idleTxBuffers = sync.Pool{New: func() any { return new(txBuffers) }}

// add appends a command to tx, which is the last transaction so far.
func (b *txBuffers) add(tx *Op, op *Op) {
	b.ops = append(b.ops, *op)
	tx.Tx = slices.Clip(b.ops[len(b.ops)-len(tx.Tx)-1:])
}

// parse is nextCommand with memory from b.
func (b *txBuffers) parse(data []byte) (args [][]byte, rest []byte, ok bool) {
	if args, rest, ok = nextCommand(data, b.args); ok {
		b.args, args = args, args[len(b.args):]
	}
	return args, rest, ok
}

func (b *txBuffers) release() {
	const keptArgs = 1 << 16
	if cap(b.args) <= keptArgs {
		clear(b.ops)
		clear(b.args)
		b.ops, b.args = b.ops[:0], b.args[:0]
		idleTxBuffers.Put(b)
	}
}

// begin starts reading the body of an entry.
func (r *stepReader) begin(body []byte) {
	*r = stepReader{ops: r.ops, args: r.args, body: body, watch: -1, slot: -1}
	if r.args == nil {
		r.args = make([][]byte, 0, stepArgs)
	}
}

// stepArgs is the capacity of the argument buffer for one call of next. A command whose arguments
// do not fit gets its own slice.
const stepArgs = 8 * warmSteps

// end drops all references to the entry.
func (r *stepReader) end() {
	if r.used(); r.tx != nil {
		r.tx.release()
	}
	clear(r.ops[:r.usedOps])
	clear(r.args[:r.usedArgs])
	*r = stepReader{ops: r.ops[:0], args: r.args[:0]}
}

func (r *stepReader) used() {
	r.usedOps, r.usedArgs = max(r.usedOps, len(r.ops)), max(r.usedArgs, len(r.args))
}

// next returns up to most operations, or none at the end of the entry. The result is valid until
// the next call.
func (r *stepReader) next(most int) ([]Op, error) {
	r.used()
	r.ops, r.args = r.ops[:0], r.args[:0]
	var tx *Op
	for len(r.body) > 0 && (len(r.ops) < most || tx != nil) {
		var args [][]byte
		if r.body[0] == '#' {
			line, rest, ok := bytes.Cut(r.body, []byte("\r\n"))
			if !ok {
				return nil, fmt.Errorf("%w: unfinished line %.40q", ErrEntry, r.body)
			}
			if r.body = rest; tx == nil && bytes.HasPrefix(line, []byte(ticketLine)) {
				if number, _ := cutTicket(line); r.receipts.find(number) != nil {
					r.add(nil, nil).Raw = line
				}
				continue
			}
			args = bytes.Fields(line)
		} else {
			found, rest, ok := r.parse(tx != nil)
			if !ok {
				return nil, fmt.Errorf("%w: at %.40q", ErrEntry, r.body)
			}
			r.body, args = rest, found[:len(found):len(found)]
			if !r.evict && r.as == nil && r.across == nil && tx == nil && r.before != nil && bytes.Equal(args[0], r.word) {
				r.add(r.before, args)
				continue
			}
		}
		var err error
		if tx, err = r.line(tx, args); err != nil {
			return nil, err
		}
	}
	if tx != nil {
		return nil, fmt.Errorf("%w: MULTI without EXEC", ErrEntry)
	}
	return r.ops, nil
}

// parse calls nextCommand for the unread part, with a suitable buffer.
func (r *stepReader) parse(inTx bool) (args [][]byte, rest []byte, ok bool) {
	if inTx {
		return r.tx.parse(r.body)
	}
	room := r.args[len(r.args):]
	if args, rest, ok = nextCommand(r.body, room); len(args) <= cap(room) {
		r.args = r.args[:len(r.args)+len(args)]
	} else { // The arguments filled the buffer before they moved to their own slice.
		r.usedArgs = cap(r.args)
	}
	return args, rest, ok
}

// add appends an operation for one command. It builds the operation in place to avoid a copy.
func (r *stepReader) add(cmd *Command, args [][]byte) *Op {
	if len(r.ops) < cap(r.ops) {
		r.ops = r.ops[:len(r.ops)+1]
	} else {
		r.ops = append(r.ops, Op{})
	}
	o := &r.ops[len(r.ops)-1]
	*o = Op{}
	o.Cmd, o.Args, o.DB = cmd, args, r.db
	return o
}

// line handles an annotation, or a command that is not a plain repeat of the previous one. tx is
// the open transaction, or nil. It returns the transaction that is open afterwards.
func (r *stepReader) line(tx *Op, args [][]byte) (_ *Op, err error) {
	switch name := string(args[0]); {
	case name == "#watch" && len(args) == 2:
		if r.watch, err = strconv.ParseInt(string(args[1]), 10, 64); err != nil {
			return nil, fmt.Errorf("%w: %q", ErrEntry, args)
		}
	case name == "#slot" && len(args) == 2:
		if r.slot, err = strconv.Atoi(string(args[1])); err != nil || r.slot < 0 || r.slot >= hashslot.Count {
			return nil, fmt.Errorf("%w: %q", ErrEntry, args)
		}
	case name == acrossLine && len(args) > 2 && r.across == nil:
		if r.across, err = parseAcross(args[1:]); err != nil {
			return nil, err
		}
	case name == heldLine && len(args) == 2 && tx == nil: // For readers of all shards' logs.
	case name == asLine:
		if r.as, err = parseAs(r.as, args); err != nil {
			return nil, err
		}
	case name == evictLine && len(args) == 1 && tx == nil:
		r.evict = true
	case r.evict && name == "DEL" && len(args) > 1:
		r.add(evictCommand, args)
		r.evict = false
	case r.evict:
		return nil, fmt.Errorf("%w: %.40q behind %s", ErrEntry, args, evictLine)
	case name == "SELECT" && len(args) == 2:
		if r.db, err = strconv.Atoi(string(args[1])); err != nil || r.db < 0 || r.db >= keyspace.MostDatabases && r.db != keyspace.Aside {
			return nil, fmt.Errorf("%w: database %q", ErrEntry, args[1])
		}
	case name == "MULTI" && tx == nil:
		if tx = r.add(nil, nil); r.tx == nil {
			r.tx = idleTxBuffers.Get().(*txBuffers)
		}
		if tx.Slot, tx.Tx = r.slot, []Op{}; r.watch >= 0 {
			tx.Watch, tx.decided = loggedWatch, uint64(r.watch)
		}
		tx.Across, r.across = r.across, nil
		r.watch, r.slot = -1, -1
	case name == "EXEC" && tx != nil:
		if borrows(tx.Tx) {
			tx.parseBorrowed()
		}
		tx = nil
	default:
		cmd := findWrite(args)
		if tx != nil && name == publishCommand.Name && publishCommand.ArityOK(len(args)) {
			cmd = publishCommand
		}
		if cmd == nil {
			return nil, fmt.Errorf("%w: unknown command %.40q", ErrEntry, args[0])
		}
		as := r.as
		if as != nil {
			if as.Rules, err = unescapeAs(as.Rules); err != nil {
				return nil, err
			}
			r.as = nil
		}
		if tx != nil {
			r.tx.add(tx, &Op{Cmd: cmd, Args: args, DB: r.db, RunAs: as, Across: r.across})
			r.across = nil
			break
		}
		o := r.add(cmd, args)
		o.RunAs, o.Across, r.across = as, r.across, nil
		if r.before = nil; len(args[0]) == len(cmd.Name) && bytes.EqualFold(args[0], []byte(cmd.Name)) {
			r.before, r.word = cmd, args[0]
		}
	}
	return tx, nil
}

func parseAcross(args [][]byte) ([]uint16, error) {
	across := make([]uint16, len(args))
	for i, a := range args {
		slot, err := strconv.ParseUint(string(a), 10, 14)
		if err != nil {
			return nil, fmt.Errorf("%w: %q", ErrEntry, args)
		}
		across[i] = uint16(slot)
	}
	return across, nil
}

// nextCommand parses the RESP array of strings at the start of data, and appends the strings to
// args. The log has already verified the entry, so malformed data comes from an unknown version.
func nextCommand(data []byte, args [][]byte) (_ [][]byte, rest []byte, ok bool) {
	n, rest, ok := respNumber(data, '*')
	if !ok || n == 0 {
		return nil, nil, false
	}
	for ; n > 0; n-- {
		var size int
		if size, rest, ok = respNumber(rest, '$'); !ok || size+2 > len(rest) || rest[size] != '\r' || rest[size+1] != '\n' {
			return nil, nil, false
		}
		args = append(args, rest[:size:size])
		rest = rest[size+2:]
	}
	return args, rest, true
}

// respNumber parses a line that consists of the type byte kind and up to ten digits.
func respNumber(data []byte, kind byte) (n int, rest []byte, ok bool) {
	if len(data) == 0 || data[0] != kind {
		return 0, nil, false
	}
	for i := 1; i < len(data) && i <= 11; i++ {
		switch c := data[i]; {
		case '0' <= c && c <= '9':
			n = 10*n + int(c-'0')
		case c == '\r' && i > 1 && i+1 < len(data) && data[i+1] == '\n':
			return n, data[i+2:], true
		default:
			return 0, nil, false
		}
	}
	return 0, nil, false
}

// loggedWatch stands for the watch of a parsed transaction. Only Op.decided is known of it.
var loggedWatch = &Watch{}

// Steps calls visit for each annotation and command in an entry's body, for tools that display
// them. An annotation starts with "#". The arguments are slices of body.
func Steps(body []byte, visit func(args [][]byte)) error {
	for len(body) > 0 {
		if body[0] == '#' {
			line, rest, ok := bytes.Cut(body, []byte("\r\n"))
			if !ok {
				return fmt.Errorf("%w: unfinished line %.40q", ErrEntry, body)
			}
			visit(bytes.Fields(line))
			body = rest
			continue
		}
		args, rest, ok := nextCommand(body, nil)
		if !ok {
			return fmt.Errorf("%w: at %.40q", ErrEntry, body)
		}
		visit(args)
		body = rest
	}
	return nil
}
