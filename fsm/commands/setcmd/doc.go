// Package setcmd implements the set commands.
package setcmd
