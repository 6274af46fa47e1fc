// Package ports allocates free loopback ports and unused subnets, so that concurrent tests do not
// collide, even if they run in different processes.
package ports
