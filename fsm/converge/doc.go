// Package converge stores the CRDT metadata of active-active keys: the timestamps of their elements
// (see package cells), and their hidden state.
//
// Commands know nothing of that. They work on the keyspace as ever, and leave deeds, which say what they have touched. At the end of the entry these become
// stamps and a piece. What comes from another region is merged with what is here, and the difference is run as ordinary commands: so replicas of Redis's kind,
// WATCH, notifications and clients that wait hear of it as of any write.
//
// Marks lie aside of the databases in the slot of their key, as ordinary hashes and lists. So they are in snapshots, move with the slot and count as memory,
// with no form of their own for any of that. Columns beside the values would take less memory, and would have to be in each encoding of each type, where a
// database without regions would pay for them.
//
// # Invariants
//
//   - Between entries the keyspace has what the cells show: the latest type, unless the longest time is over.
//   - A value that is shown and has no mark has the stamps of its key's head. A key without a head has the slot's origin: it was there before.
//   - Only the life that set the longest deadline, or its successor, deletes an expired key or hash
//     field. Until then it is hidden: its values are in the marks or in a parked dump.
//
// # Where things are
//
//	marks.go: where marks lie, and their forms; load.go: a key's cells, from values and marks; store.go: and back into marks
//	deeds.go: what commands say; write.go: deeds become stamps and a piece; list.go: the places of a list's elements
//	stream.go: the entries of a stream; groups.go: what its consumer groups are done with
//	body.go: the form of pieces and copies; take.go: they are merged; show.go: the commands for the difference; look.go: copies, conflicts, what is to be tidied
//	expiry.go: expired keys and hash fields are hidden, then deleted
package converge
