package fsm

// Tracker gets on every replica the keys that change, so that a node can notify
// clients of what they must not cache any longer (CLIENT TRACKING). It is no part
// of the replicated state. Calls come one at a time, under the group's lock:
// they must be quick and must not block.
type Tracker interface {
	// Changed says that a key was created, changed or deleted by a client of
	// this node, 0 for anybody else. key is valid until it returns.
	// A negated client ID means that the client is about to write, and may leave the key unchanged.
	Changed(client int64, key []byte)
	// Replaced says that any number of keys may have changed: by FLUSHALL, a
	// snapshot, slots that went to another group.
	Replaced()
	// Applied says that an entry has come to its end.
	Applied()
	// Missed says that a key that reader has read was changed before Tracker knew of it; nil: any may have been. The
	// machine itself misses nothing: see node/forward/invalidations.go.
	Missed(reader, client int64, key []byte)
}

// notifyReplaced notifies the tracker that any key may have changed.
func (m *Machine) notifyReplaced() {
	if m.tracker != nil {
		m.tracker.Replaced()
	}
}
