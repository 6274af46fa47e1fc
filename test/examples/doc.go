// Package examples runs the programs in docs/examples together through one failover.
//
// Unlike test/clients, it does not move into a private network namespace, where npm could not reach
// its registry. A language whose library is missing appears as a skipped subtest.
package examples
