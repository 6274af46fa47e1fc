// Package examples runs the programs in docs/examples together through one failover.
//
// Unlike test/clients, it does not move into a private network namespace, where npm could not reach
// its registry. If npm, gcc, sqlite3 or redis-py is not installed, a subtest is skipped. If npm
// cannot install the libraries, the test fails.
package examples
