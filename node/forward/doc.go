// Package forward forwards commands to the primary in plain mode, so that several nodes appear as a
// single Redis server.
//
// # Who may call what
//
// A node has one Forwarder from its start to its end, in every mode. Sessions use its Shards, which are nil while the node is
// alone, and these a Group each. All methods may be called from any goroutine. The package needs of the node what the interface Node says.
//
// # Where things are
//
//	here            forward.go: a unit of commands on its way to the leader; answer.go: what comes back; large.go: replies in
//	                pieces; read.go: reads that need no leader; state.go: what sessions ask before they send; wait.go: blocked
//	                commands; watch.go: WATCH; changeover.go: writes wait until clients know of a new leader
//	several groups  shards.go: pipelines are divided among them; shards_state.go, watched.go: WATCH, and what sessions ask them all
//	about all keys  broadcast.go: commands that run at all groups; allkeys.go: SCAN, KEYS and others that look; broadcast_tx.go:
//	                transactions with such commands; hold.go: the groups run nothing else meanwhile; scripts_held.go: nor do they while
//	                a script asks which keys there are; scripts.go, libraries.go: what scripts and functions all groups have;
//	                scripts_patterns.go: which keys a script will want
//	at the leader   serve.go: what it runs for sessions of other nodes; serving.go: what it holds for them
//	CLIENT TRACKING changes.go: the leader sends which keys change; invalidations.go: the others pass that on
//	                changes_await.go: replies wait for invalidations
//	pipelines       segments.go: the order of a pipeline over several groups; discover.go: dry runs of scripts
//	clients         clients.go: servers ask each other about theirs
package forward
