// Package amplify checks that no data command needs much more memory than was reserved for it.
//
// For each command in the table, the test generates requests from its syntax, on a large value of
// every type that it accepts. The requests amplify: they have many arguments, long names, large
// counts, paths with many matches, and numbers whose stored form is longer. The test runs each in a
// state machine, and compares the peak of the live memory with the command's estimate and with what
// it has asked of the meter.
//
// A new command needs no work here unless no generated request is valid for it. In that case, add
// values for its arguments to values_test.go.
//
// By default, each command gets a few requests. For a longer search, run
//
//	QUORATE_SEED=new go test -tags hooks ./test/amplify -amplify.requests=30
//
// TestLimitedCluster sends the same requests to real nodes in control groups:
//
//	QUORATE_SEED=new go test ./test/amplify -run TestLimitedCluster -amplify.time=1h -timeout=2h -v
package amplify
