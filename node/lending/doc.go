// Package lending executes cross-shard transactions. Each one is atomic for all clients, even if
// nodes fail while it runs. The groups lend their keys to the one in whose log the transaction
// runs.
//
// # Who may call what
//
// A node has one Coordinator from its start to its end. It calls Offer before others can ask it something, Recover when a group that it leads has lent or
// owes something, and Lost when a connection is gone. Sessions use Do. All methods may be called from any goroutine.
//
// # Where things are
//
//	what it needs  lending.go
//	transactions   transact.go: from the first loan to the answer; together.go: those that want the same keys; parts.go: which keys are where;
//	               borrow.go: the lenders' turn; large.go: where it runs; ticks.go: a transaction's time
//	their ends     recover.go: keys come back, whoever is gone
//	reads          look.go: they write nothing; package fsm runs them on values alone; answers.go: what a group can answer by itself
//	blocked ones   block.go: they wait here; line.go: one of many tries
//	between nodes  serve.go: the services; wire.go: their forms; chunks.go: large values
package lending
