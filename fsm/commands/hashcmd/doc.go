// Package hashcmd implements the hash commands.
package hashcmd
