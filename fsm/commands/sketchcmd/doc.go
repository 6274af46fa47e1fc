// Package sketchcmd implements probabilistic types.
package sketchcmd

import "github.com/quorate/quorate/fsm/call"

// Family lists the commands and types.
var Family = call.Family{}
