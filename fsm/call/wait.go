package call

import "github.com/quorate/quorate/fsm/keyspace"

// Wait describes what a blocking command waits for after it has found nothing.
type Wait struct {
	Kind    keyspace.Kind // It waits for a value of this kind
	Keys    [][]byte      // at any of these keys.
	Timeout int64         // In milliseconds. Zero means no timeout.

	// Absent means that the command instead waits until its only key is missing, and then creates it.
	Absent bool
	// Resume, if not empty, identifies a client that waits with Absent. Its wait replaces an earlier
	// one with the same key and Resume, at that one's position in the queue.
	Resume string

	// Args is the command to run when a key is ready. Nil means the original arguments.
	Args [][]byte
	// Continued is the command that continues the wait at another primary, or in several shards,
	// where more than one write may have been applied by then. Nil means Args.
	Continued [][]byte
	// Only returns a copy of args that names only the given key. If it is nil, args is used as is.
	Only func(args [][]byte, key []byte) [][]byte
	// Has reports whether a value can serve the command. If it is nil, any value of Kind can.
	Has func(key string, e *keyspace.Entry) bool
	// Due returns a time, in Unix milliseconds, before which an unchanged value cannot serve the
	// command. If it is nil, only a change can make a value ready.
	Due func(e *keyspace.Entry, now int64) int64
	// One means that the command always takes exactly one element, and changes nothing else.
	One bool
	// Gone returns the error reply that ends the wait, or "" to continue. e is nil or has the right
	// kind; another kind ends the wait with WRONGTYPE. If Gone is nil, the wait survives any deletion.
	Gone func(key string, e *keyspace.Entry) string
	// Group is the consumer group of a command that has Gone. Waiters for a stream compete for its
	// entries only within such a group.
	Group string
}

// Added describes what a write is certain to store at its only key if that key is missing.
type Added struct {
	Kind  keyspace.Kind
	Count int // The number of elements. Zero means unknown.

	// Frees instead holds the one key that the write will probably delete.
	Frees [][]byte
}

// MayBlock reports whether the command may block. It may not inside a transaction or a script, or on
// a replica that only applies the entry.
func (c *ReadCall) MayBlock() bool {
	may, _ := c.env.Host.Blocking()
	return may
}

// Block blocks the client and returns true. The handler must then write no reply. If the command may
// not block, Block returns false, and the handler replies as it would after a timeout.
func (c *ReadCall) Block(w Wait) bool {
	if !c.MayBlock() {
		return false
	}
	c.env.Host.Block(w)
	return true
}

// Retried reports whether the command has blocked before and is now running again.
func (c *ReadCall) Retried() bool {
	_, retried := c.env.Host.Blocking()
	return retried
}
