package call

// This file is the command handlers' view of change captures (CHANGES CREATE). A capture is a
// stream to which the server appends an entry for each change to certain keys. Its entries reveal
// those keys, and only the server may add any, so each command declares how it may use such a
// stream.

// CaptureUse says what a command may do with the stream of a change capture.
type CaptureUse uint8

const (
	// ReadsEntries means that the command reveals or copies entries, so its user must be allowed to
	// read the captured keys.
	ReadsEntries CaptureUse = 1 << iota
	// Consumes allows a write that only trims the stream or changes its consumer groups.
	Consumes
)

// IsCapture reports whether a key is the stream of a change capture.
func (c *ReadCall) IsCapture(key []byte) bool { return c.env.Host.IsCapture(key) }

// Lagging reports whether the command may see an older state than the client has seen before.
func (c *ReadCall) Lagging() bool { return c.env.Host.Lagging() }
