//go:build !linux

package tool

// hide does nothing, because only Linux offers a safe way to overwrite passwords in the command
// line.
func hide([]string) {}
