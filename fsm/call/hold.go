package call

import "errors"

// A read may need much memory beside its reply, for matches or rows whose number it learns only as
// it goes. It asks for that memory where it allocates it. A write cannot do so, because a
// transaction must be refused before its first command, so it declares an estimate instead
// (Command.Allocates).

// ErrNoMemory is the error of Hold. Its text is the reply.
var ErrNoMemory = errors.New("OOM the process has no memory left for this command, nothing was executed")

// A holder is a Host that limits memory. total includes bytes.
type holder interface {
	MayHold(bytes, total int64) bool
}

// Hold asks for bytes that a read is about to allocate, and may keep until it ends. If the read
// runs on every replica, all get the same answer.
func (c *ReadCall) Hold(bytes int64) error {
	const unchecked = 1 << 20
	if c.env.held += bytes; c.env.held < unchecked {
		return nil
	}
	if h, ok := c.env.Host.(holder); ok && !h.MayHold(bytes, c.env.held) {
		return ErrNoMemory
	}
	return nil
}
