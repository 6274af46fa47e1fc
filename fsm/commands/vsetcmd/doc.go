// Package vsetcmd implements vector sets.
package vsetcmd

import "github.com/quorate/quorate/fsm/call"

// Family lists the commands and types.
var Family = call.Family{}
