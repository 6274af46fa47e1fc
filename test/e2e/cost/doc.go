// Package cost tests that the cost of a cross-shard operation follows its work, and not the size of
// its values.
//
// The test runs every multi-key command, and pairs of single-key commands in MULTI, on three nodes
// with four shards. It compares the bytes that are logged, sent and allocated at two sizes. Only
// the cases listed in mayGrow may cost more at the larger size.
//
//	go test ./test/e2e/cost -v
//	go test ./test/e2e/cost -v -cost.tags
//	go test ./test/e2e/cost -v -cost.elements 1000000 -run Cost/list -timeout 1h
//
// The cases are exported so that BenchmarkValueSizes in test/bench can time them.
package cost
