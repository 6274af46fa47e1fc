// Package moment restores a server's data to a point in time, from a log archive (see package
// archive).
//
//	open.go    what a place has, and files that turn out to be unsound
//	walk.go    the entries of a group, whichever files have them
//	find.go    which entries were committed at a time
//	choose.go  up to which entry each group comes for the moment that somebody wants; ended.go: groups that had ended by then
//	cut.go     the same, as far as groups need entries of each other; links.go: which those are; steps.go: what entries say of that
//	state.go   the groups at a moment, one after the other
//	check.go   what an archive has, and whether all of it is sound
//	confirm.go whether both ends of the spans that a check reports can be restored
//	files.go   the same without a key: checksums and completeness
//	lost.go    files of which only the label is left
//	reach.go   how far each shard reaches, and whether its end or a whole shard is lost
//	list.go    what was written in a time, for people
//
// # No transaction is split
//
// A transaction over several groups runs in the log of its home, with keys that the others have lent. Slots change their group. FLUSHALL is an entry in
// each log. All of these are messages between groups, which take some milliseconds, and a moment gives each group an index that may be some
// milliseconds off. So what one group got from another may be in its part while the cause isn't in the other's. The cut is lowered until it has, with
// everything that was received, what was sent before. Then what is open there is settled as the groups themselves would: keys on loan have the values
// that home owes for them, or those that they had if the transaction hasn't run; slots that are sealed, and that nobody serves yet, come from who gave
// them up.
package moment
