// Package sortcmd implements the SORT commands.
package sortcmd
