// Package oracle starts a redis-server as the reference for unit tests. Tests of whole servers use
// test/harness instead.
package oracle
