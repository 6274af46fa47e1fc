package transport

import "bytes"

// This file handles a command that does not fit into memory. The session discards the command's
// bytes as they arrive, replies -OOM at its end, and continues with the next command.
//
// Closing the connection would be simpler. But a client that is still sending would lose the reply,
// and could not tell that nothing was executed, or which commands of its pipeline had run.

// errOversized is the reply to a command that was discarded.
const errOversized = "OOM the process has no memory left to read this command, nothing was executed"

// skipCommand discards the incomplete command in the buffer, and its rest when that arrives. At its
// end, next returns only the command's name, and leaves in.oversized set.
func (in *input) skipCommand() {
	if in.oversized == nil {
		in.oversized = commandName(in.buf[in.start:])
	}
	in.start += in.frame.forget(len(in.buf) - in.start)
	in.compact()
	in.resize(max(len(in.buf), scaled(usualInput)))
	in.proven = 0
}

// commandName returns a copy of the first argument of a framed command. The result is never nil,
// but empty if the argument is too long to be a name.
func commandName(command []byte) []byte {
	const longest = 128
	lines := bytes.SplitN(command[:min(len(command), longest)], []byte("\r\n"), 4)
	if len(lines) < 4 {
		return []byte{}
	}
	return append([]byte{}, lines[2]...)
}

// forget returns how many of the buffered bytes of an incomplete command the framer no longer
// needs. The next call of next must get the buffer without them.
func (f *framer) forget(buffered int) int {
	n := f.pos
	if f.pos = 0; f.bulk > 0 {
		arrived := min(int64(buffered-n), f.bulk-1)
		n, f.bulk = n+int(arrived), f.bulk-arrived
	}
	return n
}

// refuseOversized answers a discarded command. node is nil if its name is unknown.
func (s *Session) refuseOversized(node *Node) {
	s.in.oversized = nil
	if node != nil && node.Spec.Name == "WATCH" && !s.tx.open {
		s.flush()
		s.tx.watch.refused = true // A pipelined transaction must not run without its condition.
	}
	s.reject(node, errOversized)
}
