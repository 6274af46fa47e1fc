// Package node manages one process's membership in a cluster. It forms or joins the cluster, runs
// the replicas that the slot map assigns to it, keeps their Raft membership in line with the map,
// and routes commands to shards.
//
// # Who may call what
//
// The core has what all parts of a node need: the identity, the map, the links to other nodes, its end. Each part is a type, and a field of
// Node: Slots, Moves, Leadership ... It has the core, and of other parts the few methods that the interfaces in its fields name. connect.go puts
// them together, in an order in which none asks one below it. Other packages may call exported methods of Node and its
// parts from any goroutine, from Open to Close; those that wait take a context or end with Close.
//
// Each lock belongs to the type that it is in, and only that one's methods take it: core.mu guards the identity with its file, replicas.mu which
// replicas are open. Methods named ...Locked want it.
//
// # Invariants
//
//   - A replica moves in this order: the new one gets the data, then the vote, and then the old one goes. A group changes one at a time
//     (placing.go).
//   - A replica gives up its data only while a majority of the voters is sound without it (renew.go). Replicas are compared by their chain
//     digest (compare.go, diverged.go).
//   - Only a map that the control group's leader confirms as the newest begins a replica. The first leader of a data group in a process
//     serves only when it has heard that map. A published slots.Map never changes.
//   - A group founded again after the loss of its majority ends all replicas from before (regroup.go). Nodes that a
//     recovered cluster supersedes serve nobody (displaced.go).
//   - A new node that a cluster misses joins it before it serves (vacancy.go). One that has asked to join others counts as entered until
//     the answer is clear (meet_join.go).
//   - Only the leader asks how much memory its group may take, and what it decides is in the log (maxmemory.go).
//   - The manifest of the append-only files names, for each group, one state and all that followed it. An RDB file of several groups has
//     each slot once (dump.go).
//
// # Where things are
//
//	this node       node.go: opens and closes it; core.go: what its parts stand on; identity.go: who it is; connect.go: its parts; life.go:
//	                begins anew by another identity; change.go, insist.go: has the slot map changed; reconcile.go: the loop that makes it what
//	                the map says; services.go: what nodes ask each other; ask.go; turns.go: whom, of many; late_link.go: Raft's link before there is a port; place.go:
//	                several servers in one directory; first_start.go: a new node on a full disk
//	coming together form.go: a new cluster; meet*.go, meetings.go: CLUSTER MEET; merge.go, depart.go: two clusters that meet; join.go: a server
//	                becomes another one's replica; enter.go: the last step of all of these; visitor.go: how a node speaks with another cluster
//	                before; adopt.go, grow.go: a node alone becomes the first of several; address*.go: where nodes are; proof.go, proof_file.go:
//	                how they prove that they belong together; level.go: the feature level
//	leaving         leave.go, drain.go: with its replicas given to others; removed.go: who was removed learns of it; remove_member.go, forget.go:
//	                replicas and nodes that never come back; remove_settled.go: when the next one may go; vacancy.go, vacancy_take.go,
//	                vacancy_plain.go: a new node takes a lost one's place; displaced.go: another cluster serves instead; replica.go, primary.go,
//	                successor.go, alone.go: pairs
//	members         members.go, placing.go: who has a replica; voters.go, votes.go: who votes; witness*.go: nodes without data in memory; redundancy*.go:
//	                whether one can be missed; failure_detector.go, last_contact.go: which nodes have failed; silence.go: after what time;
//	                majority.go: what is missing for a majority; regroup.go, regroup_plan.go: groups go on without theirs
//	leaders         router.go: which group serves a slot, and where; leaders.go, leader_hint.go: who leads; ask_leader.go: questions to them;
//	                succession.go: after a leader's end; handover.go, failover.go, takeover.go: planned changes; leader_return.go: a leader that
//	                is back; coverage.go: whether all slots are served
//	full disks      fulldisk.go: a node whose disk is full leads nothing; slowdisk.go: nor does one whose disk is much slower than others
//	memory          maxmemory.go: what a group may take of its node's
//	slots           slots.go, assign.go, assigned.go, released.go: what operators say; moves.go, moves_progress.go: moves with their keys;
//	                shift.go, shift_serve.go: one part of a move; settle.go: what is left after it
//	reads           follower_reads.go, follower_reads_state.go: new ones at every replica; committed.go: replicas hear at once what is committed;
//	                parts.go: what a node answers for when no key is named
//	plain mode      plain.go: one server; forwarding.go: several that look like one (package forward); shards.go: several groups; swapdb.go:
//	                SWAPDB there; transactions.go: commands with keys of several groups (package lending)
//	for all nodes   settings.go, settings_change.go: directives; users.go: ACL; operator_term.go: whose changes count; spread.go, shard.go:
//	                PUBLISH and SPUBLISH in cluster mode; messages.go: messages and keyspace events in plain mode
//	files           loading.go: what a start reads; log.go, migrate.go: the log; seed.go, dump.go, dump_fetch.go, written.go, follow.go,
//	                backup.go: RDB and append-only files; replicas.go, open.go: replicas; heal.go: a command that panics; compare.go,
//	                diverged.go, renew.go: replicas that differ; repair.go: a damaged log;
//	to look at      state.go: CLUSTER STATE; quorum_loss.go: groups without a majority; positions.go: how far replicas are; clock.go: what time it is; watch.go: how
//	                sessions hear of changes;
//	                streams.go: the operator's way to the servers of other nodes
package node
