// Package compat compares a server's replies with those of redis-server, byte for byte. A seeded
// generator produces commands, and both servers run them. The first difference is reported with the
// shortest sequence of commands that reproduces it.
//
//	go test ./test/compat                                   (a short run of everything)
//	go test ./test/compat -run TestCompat -timeout 1h -args -addr 127.0.0.1:6379 -n 100000 -seed 7
//
// The server under test must be in plain mode. The test deletes its keys, scripts and functions.
//
// A run is divided into chunks. Each starts with empty servers and the same settings, and ends by
// comparing the whole keyspace, so a difference can be replayed on an empty server.
package compat
