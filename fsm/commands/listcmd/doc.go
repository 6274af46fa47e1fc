// Package listcmd implements the list commands.
package listcmd
