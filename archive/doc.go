// Package archive defines the format of log archives, which store the logs of a server's shards in
// a backup location so that the data can be restored to any second.
//
// An archive is a directory, or what stands for one elsewhere, of files that are written once or replaced as a whole:
//
//	archive.json                                      About: whose it is. The first file that is written
//	base-g2-0000000000004711-ab12cd34-7.zst           the state of group 2 behind entry 4711, as its snapshot has it
//	log-g2-0000000000004712-ab12cd34-7.zst            its entries from 4712 on, and moments between them
//	label-log-g2-0000000000004712-ab12cd34-7.zst      the checksum of a base or log file (label.go)
//	checkpoint-ab12cd34                               how far the shards of a node reach (checkpoint.go)
//
// The last two words name who has written a file: a node, and the term in which it led the group. A leader that was replaced, and doesn't know,
// may still write. So two writers never have one name, and their files overlap: an entry that is committed is the same in all of them. With ".age"
// at its end a file is encrypted, and the node is followed by a fingerprint of the recipients. Each base and log file starts with a header (header.go).
//
// Entries are those of the Raft log, as they are: a group's state is a function of them, and whoever leads has them. The effects of commands, as an
// append-only file has them, would have to be collected while commands run, and are lost with the process that did so.
//
// A moment says which entries were committed at a time. Entries have a time, too, but that is the clock of who led then, and it never goes back: after
// a leader whose clock was an hour ahead all have the same one for an hour.
//
// # Where files overlap
//
// A new leader begins with the newest file again if that is encrypted, and has noted moments before it led. Those may name fewer entries than were committed, and never
// more: of all moments up to a time the one with the highest index counts, whatever file has it.
//
// A server that has lost its last writes, as it may with "appendfsync everysec", gives their indexes to other entries. So the entries up to a moment are
// those of the file that has the moment, and what came before that file's first one is in earlier files: where two begin with the same entry, in that of the
// higher term.
package archive
