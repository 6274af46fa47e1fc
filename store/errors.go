package store

import (
	"errors"
	"fmt"
)

// The error that a caller gets when a unit was not answered decides whether the store
// is correct. The first group of errors says for certain that nothing was
// executed, so that a client may retry; ErrUncertain says that it may or may not have been,
// and nobody may retry on the client's behalf.
var (
	// ErrNotLeader: this replica doesn't lead the group, or not yet. Not executed.
	ErrNotLeader = errors.New("not the leader of the group")
	// ErrNoQuorum: the leader could not reach a majority. Returned only for
	// reads and for writes that were not appended. Not executed.
	ErrNoQuorum = errors.New("no quorum")
	// ErrOverloaded: the queue of the group is full and does not drain. Not executed.
	ErrOverloaded = errors.New("too many commands are waiting")
	// ErrNoSpace: too little room on the disk to accept writes. Not executed.
	ErrNoSpace = errors.New("too little free space for the log")
	// ErrTooLarge: the unit doesn't fit into a log entry, with what it has borrowed. Not executed.
	ErrTooLarge = errors.New("commands are too large for one log entry")
	// ErrNoMemory: the process has no memory left for what the group lends to a transaction. Not executed.
	ErrNoMemory = errors.New("no memory is left")
	// ErrLoading: another state is being put in the place of this one. Not executed.
	ErrLoading = errors.New("the state is being loaded")
	// ErrLent: a key is lent to a transaction over several groups that doesn't end, as the group in which it runs has no majority, or others want
	// it and the unit was not to wait for them. Not executed.
	ErrLent = errors.New("a key is in use by a transaction whose shard has no quorum")
	// ErrWatched: a watched key has changed, so that the group lends nothing. Not executed.
	ErrWatched = errors.New("a watched key has changed")
	// ErrUnserved: a key is in a slot that isn't the group's any more, or is about to leave it. Not executed.
	ErrUnserved = errors.New("the shard does not serve the slot of a key")
	// ErrAllKeysLocked is ErrUnserved while another operation holds the lock on all keys.
	ErrAllKeysLocked = fmt.Errorf("%w, because all keys are locked", ErrUnserved)
	// ErrAbandoned: the client closed its connection before the unit's turn came. Not executed.
	ErrAbandoned = errors.New("the client has closed its connection")
	// ErrClosed: the group is shutting down and has not taken the unit. Not executed.
	ErrClosed = errors.New("the group is shut down")

	// ErrUncertain: the entry was on its way when leadership or the node was
	// lost. The writes may or may not take effect.
	ErrUncertain = errors.New("leadership was lost with the write in flight")

	// ErrNobodyThere: no other replica answered that could take over leadership.
	ErrNobodyThere = errors.New("no other replica answers")
)
