// Package suggestcmd implements suggestions.
package suggestcmd

import "github.com/quorate/quorate/fsm/call"

// Family lists the commands and types.
var Family = call.Family{}
