// Package keep continuously writes a server's log archive (see package archive). It archives the
// entries of the shards that this node leads, a few seconds after they commit.
//
// It holds up nobody. No write waits for it or knows of it: it asks groups how far they are, and reads entries from their logs, the newest of
// which are in memory. What a place doesn't take stays in the log. If the log is shortened before it could be sent, the archive has a gap in time, and
// goes on behind a new base.
//
//	keeper.go    the archive of one server: which groups this node leads, and what is said of all of them
//	leader.go    one group, as long as this node leads it: its entries go to the place
//	begin.go     where a new leader goes on, and whether the archive fits the log at all
//	file.go      the file that is being written, and when the next one begins
//	moments.go   when what was committed
//	bases.go     snapshots of the group, each read back once it is there
//	expire.go    which files nobody needs any more
//	check.go     regular checks that the newest restore point is intact, and repairs
//	checkpoint.go  how far each shard's archive reaches, stored for readers and other nodes
//	status.go    the state of the whole server's archive
//	claim.go     whose the archive is
//	place.go     what is asked of a place, and how a file gets there: compressed, and perhaps encrypted
//
// # Files
//
// A file of entries is sent every two seconds with all that it has, under the same name: places have no way to append that all of them know. That
// costs a request each time, and the same bytes again. Files that are never written again would be 43,200 a day for each group, and who restores asks
// for each of them. So the next one begins when a file fills a request, or all that was sent of it would fill two: that is a hundred a day where little
// is written, and a thousand with 10 KB/s.
//
// # Leaders
//
// Names have the node and the term, so that a leader which was replaced, and doesn't know, disturbs nobody. The next one looks at the names once:
// everything before the first entry of the newest file is there. It reads that file and goes on behind it, or begins with its first entry again if it is
// encrypted.
package keep
