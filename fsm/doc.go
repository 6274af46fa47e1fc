// Package fsm implements the deterministic state machine of a shard: a function from a state and a
// log entry to a new state, replies and effects. It sees no clock, no chance, no network, no file
// and no goroutine; time and a seed come in the entry.
//
// # Invariants
//
//   - The state's time is the largest of any entry. The order of elements never depends on Go's maps or hashes (keyspace.Dense).
//   - No entry has a command below that command's level (unit.go).
//   - Replicas that applied the same index would write the same snapshot, byte for byte.
//   - Keys and strings lie in slabs, and are freed. Code that keeps bytes of them beyond the command copies them, or has a hook
//     (Keyspace.BeforeWrite).
//   - A snapshot shares values with the state that goes on: whatever changes an entry or its value announces it (Keyspace.Modify,
//     Overwrite, Written).
//   - What needs far more memory than it has bytes says so beforehand: replicas can't refuse what is committed (allocation.go).
//   - A group refuses commands for a slot that isn't its own when it applies them, not only at routing (sealed.go).
//   - The RDB decoder is lenient only with files of other servers (rdb.Decoder.Lenient).
//
// # Where things are
//
// A command is one handler beside one table entry in the file of its family, cmd_*.go. The family's first file has
// the entries: cmd_string.go, cmd_hash.go, cmd_zset.go and so on. CONTRIBUTING.md says how to add one.
//
//	commands        command.go: what an entry has; cmd_*.go: entries and handlers, by data type;
//	                errors.go: texts of error replies; args.go, strict.go: reading arguments
//	what handlers   call.go: ReadCall and WriteCall, looking keys up, announcing changes; expiry.go: hashes without the fields
//	  work with     that have expired; rand.go, sample.go: random choices; bitfield.go, partial_sort.go: algorithms; wait.go: what a blocking command waits for;
//	                wait_ahead.go: who is served in the entry of the push; wait_remote.go: the place of a command that waits in several groups;
//	                pop_first.go: commands that take from the first of several keys
//	                read_steps.go: reads of large values that let writes pass
//	machine         machine.go: the state; connect.go: its parts; unit.go: commands of one client in one piece; apply.go: runs entries;
//	                wait_serve.go: runs reads and answers those who wait; watch.go: WATCH; prefetch.go: looks keys up ahead;
//	                sealed.go, outgoing.go: slots that change their group; moved_parts.go: their large values; following.go: another server is followed;
//	                across.go: transactions over several groups; lending.go: keys that are lent to them; lending_home.go: those that run here;
//	                lending_together.go: of several clients at once; lending_large.go: their large values; savepoint.go: undoes a step that wants more keys;
//	                lending_steps.go, lending_snapshot.go: both in the log and in snapshots; key_use.go: which keys a step needs;
//	                all_shards.go, all_shards.go, script_everywhere.go: commands about all keys where there are several groups
//	regions         region.go: what a group knows of them, and vectors; region_deltas.go: what entries have done to each slot;
//	                region_answers.go: what regions ask a group; region_arrivals.go: what has come from another one;
//	                region_bonds.go: pieces that belong together; region_bundles.go: they are taken so by several groups;
//	                where several write, region_homes.go: who may; region_mutations.go, region_streams.go: what commands have touched; region_merges.go: what comes is merged
//	                region_expiry.go: deferred deletion of expired keys
//	other nodes     forward.go, forward_notification.go, forward_borrowed.go: units that run at the leader; wait_remote.go: commands that wait there;
//	                read.go: clients of a replica
//	log entries     entry.go: their format, written; entry_reader.go, entry_reader.go: read; internal.go: the lines by
//	                which a leader says what it has decided; unit.go: reads that store something; unit.go: commands
//	                that older nodes don't know
//	decisions of    evict.go, memory.go: maxmemory; refusal.go: why writes are refused; run_as.go: the user a command runs as;
//	  the leader    script_commands.go, script_budget.go: what scripts may call and use up; allocation.go, allocation.go: what commands need;
//	                databases.go: how many databases there are
//	scripts         cmd_script*.go, cmd_function*.go: the commands; functions.go, script_cache.go: libraries and scripts
//	                that are known; script_host.go: commands that a script calls; script_try.go: scripts that only read;
//	                script_kill.go: SCRIPT KILL and BUSY; script_flags.go, script_commands.go, script_commands.go;
//	                undeclared_keys.go: keys that they haven't declared; script_all.go: what they ask about all keys;
//	                script_brought.go: scripts of a replica's clients; script_verbatim.go: as old servers run them
//	snapshots       snapshot.go: saves while writes go on; restore.go: restores; snapshot_file.go, snapshot_fetched.go, origin.go:
//	                RDB files for others; load.go, replay.go: loads RDB files and append-only files
//	observers       feed.go, nested.go: effects as commands, for replicas of Redis's kind and append-only files;
//	                tracker.go: CLIENT TRACKING; stopwatch.go: SLOWLOG and LATENCY; inspect.go: DEBUG OBJECT
//	several groups  needed.go: the keys that a transaction needs; scratch.go: reads on values that came from elsewhere; answers.go: those that a group answers
//	messages        messages.go: keyspace events and published messages, with the entry that caused them
//	pipelines       ordered.go: skips the steps behind a script that must run again
//	script support  script_time.go: TIME; script_moved.go: the cache during migration;
//	                discover.go: dry runs that find undeclared keys; script_pin.go: repeatable runs;
//	                script_queries.go: PUBSUB and COMMAND; script_engine.go: the change of Lua engine
//	safety          digest.go: compares replicas; poison.go: leaves a command out that panics
//
// Below are the packages keyspace (values, expiry, encodings, memory), rdb (the codec), script (runs Lua with
// luavm, or with lua below feature level 7), shebang, listpack, geo, hyperloglog, crc64, and for regions stamp, pieces, cells and converge.
package fsm
