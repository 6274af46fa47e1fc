// Package machine runs the manager of one machine. All managers of a cluster are alike: each runs
// the servers that the cluster's state puts on its machine, and takes requests for the whole
// cluster. The one beside the leader of the system database also brings databases from what they
// are to what is wanted.
//
// Here its parts are put together: the state (package cluster), what runs on the machine (host), what only the
// leading manager does (control), what people ask for (requests), and how all machines are (survey).
//
// Two other ways were open. Managers could have had a log of their own, and would then be a second store with a second consensus. The leader
// could have started servers on other machines by itself; but a request that arrives late would start what was deleted meanwhile. So only a
// machine's own manager starts, stops and deletes there, and it does what the state says.
//
// Numbers of members are never used again, so that what isn't in the newest state can be deleted. A new member knows all others from its first
// start, also those that are to leave: else it would begin an empty database. Somebody can have a machine go on from the newest of the files that
// machines keep, as a new generation: what machines of an earlier one know doesn't count any more (generation.go).
//
//   - machine.go: the manager, from its start to its end
//   - create.go, join.go, leave.go: how a machine comes to a cluster, and that it was removed from it
//   - follow.go: how the cluster's state (package cluster) reaches what runs here (package host)
//   - addresses.go, names.go: where the machines are, and where clients connect
//   - tasks.go: the list of what only the leading manager does; succeed.go: another one leads when it is gone
//   - recover.go, generation.go: how a cluster goes on without most of its machines, and what those do that come back
//   - jobs.go: processes that run once; figures.go: what is measured
//   - alerts.go: what people are told by it; logs.go: what servers here have written
//   - users.go: who logs in, and who can't for a while; access.go: what package users needs
//   - crdbs.go: how another cluster knows this one, and what else package crdb needs
//   - rights.go: servers that start let nobody in who has lost his rights
//   - clients.go, accounts.go: what clients of databases may do, and users that an adopted server has brought
//   - report.go, about.go: how this machine is; peers.go: the others; door.go: what they ask
package machine
