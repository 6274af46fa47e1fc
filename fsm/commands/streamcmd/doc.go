// Package streamcmd implements the stream commands.
package streamcmd
