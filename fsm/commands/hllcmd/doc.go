// Package hllcmd implements the HyperLogLog commands.
package hllcmd
