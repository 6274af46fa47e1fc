// Package sweep sends every command and subcommand, with valid, boundary and wrong arguments, to a
// server in each role. It checks that no node crashes, panics or hangs. It does not compare replies.
//
//	go test ./test/compat/sweep                               one brief round with a fixed seed
//	go test ./test/compat/sweep -v -duration 1h -timeout 2h   thorough rounds with new seeds
//
// QUORATE_BIN names another build to test. To repeat a failed round, set QUORATE_SEED to the seed
// that it printed and add -run Sweep/ROLE, and -duration 1s if the round was a thorough one.
//
// The commands come from COMMAND DOCS of the server under test, which derives them from the Syntax
// of its command table, so a new command is covered automatically.
//
//	syntax_test.go    reads COMMAND DOCS
//	policy_test.go    which commands may get arbitrary arguments, and which need special care
//	values_test.go    valid and boundary values, and the keys that they refer to
//	generate_test.go  builds requests
//	roles_test.go     starts the servers for each role
//	sweep_test.go     sends the requests and checks the servers
package sweep
