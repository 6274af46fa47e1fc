// Package keycmd implements the generic key commands.
package keycmd
