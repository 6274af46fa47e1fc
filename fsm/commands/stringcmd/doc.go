// Package stringcmd implements the string and bitmap commands.
package stringcmd
