// Package clients tests a failover with the common cluster clients go-redis, ioredis and redis-py.
// Each client connects to one address, discovers the other nodes, and writes and reads a thousand
// keys. It keeps writing while a node is killed, and finally reads back every acknowledged write.
//
//	go test ./test/clients                                       (starts bin/quorate)
//	QUORATE_CLUSTER=127.0.0.1:7001,... go test ./test/clients     (a running cluster; no node is killed)
//	QUORATE_CLIENTS_SERVER=redis go test ./test/clients           (a control: six nodes of redis-server)
//
// The Node.js and Python scripts coordinate with the test through files, which signal that a node
// was killed and that writes have resumed. See protocol.go.
//
// TestLaterCommands covers the libraries' newer commands and ONCE. TestQueues runs queues, locks
// and rate limiters while shards are added and removed. TestWorkers counts what restarts and
// failovers do to Celery, RQ, Sidekiq and BullMQ. TestSilentPrimary runs the manual's
// connection settings while the primary is frozen or its packets are dropped.
package clients
