package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file removes an operation from a committed entry that no replica has the memory to apply.
// Only an operator decides that (node/internal/storage/halt_decision.go).
//
// The decision changes the entry's text, so whoever receives the entry afterwards, such as a new
// replica or the log archive, needs to know nothing else. A later entry that names the operation
// would reach them too, but every reader would have to search the log for it in advance.

// LoggedOp is a command or transaction in a log entry.
type LoggedOp struct {
	Number int // Its position in the entry, from 1.
	// Essential means that it cannot be left out. It is the server's own work, or its other parts
	// have taken effect in another shard, region or server.
	Essential bool

	op         *Op
	start, end int // Its bytes in the entry, with the annotations before it.
}

// LoggedOps returns the operations of an entry, as far as it can be parsed. Each is valid only
// until the next.
func LoggedOps(entry []byte) iter.Seq[LoggedOp] {
	return func(yield func(LoggedOp) bool) {
		var r stepReader
		_, body, _ := ParseHeader(entry)
		r.begin(body)
		defer r.end()
		for number, held := 1, false; ; number++ {
			start := len(entry) - len(r.body)
			ops, err := r.next(1)
			if err != nil || len(ops) == 0 {
				return
			}
			o := LoggedOp{Number: number, op: &ops[0], start: start, end: len(entry) - len(r.body)}
			for name := range lines(entry[o.start:o.end]) {
				held = held || name == heldLine
			}
			// While all shards are held, a script runs first, and the others repeat its flushes.
			if o.Essential = isOwnWork(o.op) || held && !o.op.Reaches(); !yield(o) {
				return
			}
		}
	}
}

// isOwnWork reports whether an operation is anything but a client's command or transaction.
func isOwnWork(op *Op) bool {
	if op.Borrowed != nil {
		return false // This entry decides the transaction, so no part of it has taken effect.
	}
	if len(op.Tx) > 0 {
		op = &op.Tx[0]
	}
	precedesScript := op.Cmd == answerCommand || op.Cmd == everywhereCommand || op.Cmd == seenCommand
	return op.Cmd == nil || op.DB == keyspace.Aside || op.Internal() && !precedesScript
}

// lines returns the name and the text of each annotation and command in a well-formed part of an entry.
func lines(part []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for rest := part; len(rest) > 0; part = rest {
			var name []byte
			if part[0] == '#' {
				name, rest, _ = bytes.Cut(part, []byte("\r\n"))
				name, _, _ = bytes.Cut(name, []byte(" "))
			} else {
				var args [][]byte
				args, rest, _ = nextCommand(part, nil)
				name = args[0]
			}
			if !yield(string(name), part[:len(part)-len(rest)]) {
				return
			}
		}
	}
}

// Text describes the operation in one line of limited length. It shows at most that many arguments of
// each command.
func (o LoggedOp) Text(arguments int) string {
	const mostCommands, longest = 10, 200
	commands, words := []Op{*o.op}, []string{}
	if o.op.Tx != nil {
		commands, words = o.op.Tx, append(words, "MULTI;")
	}
	for _, c := range commands[:min(len(commands), mostCommands)] {
		if c.Cmd == nil {
			continue
		}
		words = append(words, c.Cmd.Name)
		for _, a := range c.Args[1:min(len(c.Args), 1+arguments)] {
			if words = append(words, fmt.Sprintf("%q", a[:min(len(a), longest)])); len(a) > longest {
				words[len(words)-1] += "..."
			}
		}
		if arguments > 0 && len(c.Args) > 1+arguments {
			words = append(words, "...")
		}
		words[len(words)-1] += ";"
	}
	if more := len(commands) - mostCommands; more > 0 {
		words = append(words, fmt.Sprintf("%d more commands;", more))
	}
	if o.op.Tx != nil {
		words = append(words, "EXEC")
	}
	return strings.TrimSuffix(strings.Join(words, " "), ";")
}

// removeFrom returns a copy of the entry without the operation. A cross-shard transaction stays, but
// without commands, so that it still releases the keys of the other shards.
func (o LoggedOp) removeFrom(entry []byte) []byte {
	kept := bytes.Clone(entry[:o.start])
	crossShard := o.op.Borrowed != nil
	bringsKeys := crossShard
	for name, text := range lines(entry[o.start:o.end]) {
		if bringsKeys || name == "SELECT" || crossShard && name == "EXEC" {
			kept = append(kept, text...)
		}
		bringsKeys = bringsKeys && !strings.EqualFold(name, runCommand.Name)
	}
	return append(kept, entry[o.end:]...)
}

// LeaveOut returns the record that removes an operation from the entry at index.
func LeaveOut(index uint64, entry []byte, number int) (Poison, error) {
	for o := range LoggedOps(entry) {
		if o.Number == number && o.Essential {
			return Poison{}, errors.New("the operation cannot be left out, because it is the server's own " +
				"work, or a part of something that has taken effect elsewhere")
		} else if o.Number == number {
			return Poison{Index: index, Operation: number, Digest: xxhash.Sum64(entry)}, nil
		}
	}
	return Poison{}, errors.New("the entry has no such operation")
}

// Amend returns the entry at index without the operations that the results of LeaveOut in the list
// name. It does not modify entry, and has no effect on an entry that is already amended.
func Amend(list []Poison, index uint64, entry []byte) []byte {
	for _, p := range list {
		if p.Index != index || p.Operation == 0 || p.Digest != xxhash.Sum64(entry) {
			continue
		}
		for o := range LoggedOps(entry) {
			if o.Number == p.Operation {
				entry = o.removeFrom(entry)
				break
			}
		}
	}
	return entry
}

// LeftOut returns the results of LeaveOut in a list.
func LeftOut(list []Poison) []Poison {
	return slices.DeleteFunc(slices.Clone(list), func(p Poison) bool { return p.Operation == 0 })
}
