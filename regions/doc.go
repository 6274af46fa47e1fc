// Package regions replicates a database between regions. Each region is a server in plain mode,
// with any number of nodes and shards. At first one is the home, and writes. The others are copies,
// whose clients read there and write through the home; each can take over. Or all write, but for
// keys that have a home.
//
// # Invariants
//
//   - One region at a time writes what has a home. A new home begins when all others go by its roster, and it has all that they had until then (heir.go).
//   - Until several have written, of two regions that take part one has all that the other has of a slot. They begin when all have the same.
//   - What comes from another region goes through the log with the vector of its slot, if the group still goes by the roster under which it was fetched
//     (fsm/region_arrivals.go). Nothing else has to be remembered: who leads next compares vectors.
//   - No writes are kept for a region that is away. Only expired keys that it may have renewed are (expiry.go).
//   - A region that was given up is never listened to again (package roster).
//
// # Where things are
//
//	this region     regions.go: the parts, and the loop that runs them; ledger.go: its roster, and changes of that; ask.go: questions to all groups of a region
//	links           link.go: connections with another region, and the proof of the secret; serve.go: their other end; greet.go: what regions know of each other
//	data            fetch.go: a group's leader gets what the others have; fetch_merge.go: where several write; progress.go, logends.go: how far it is;
//	                fetch_pieces.go: it takes them, or has them wait in room.go; release.go: these are taken, transactions as a whole;
//	                expiry.go: deletes expired keys once no other region can have renewed them;
//	                dropped.go: those that wait again and again;
//	                heir.go: a new home begins, and one that was given up counts what it has; wake.go: a node that starts asks whether its files are old
//	clients         sessions.go, route.go: where their commands run; through.go: at a home; through_serve.go: the home's part of that;
//	                marks.go: how a copy knows that it has a write; tokens.go: how any region does; messages.go: PUBLISH
//	own writes      written.go: the slots that a forwarded batch wrote; pending.go: writes that have not arrived; own_writes.go: reads that depend on them
//	reads           read_forms.go: commands such as SORT that are reads without STORE
//	access          anonymous.go: writes without a password; addresses.go: the address that a region announces
//	commands        commands.go: REGIONS; orders.go: what it changes; status.go: what it shows; commands_clients.go: what programs send;
//	                patterns.go: removing key patterns; only_here.go: counting the writes that only a removed region has
//
// To have the groups' Raft reach over all regions was turned down: each write would wait for a far majority, and a region that is cut off would stop.
package regions
