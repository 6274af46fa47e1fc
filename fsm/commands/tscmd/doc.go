// Package tscmd implements time series.
package tscmd

import "github.com/quorate/quorate/fsm/call"

// Family lists the commands and types.
var Family = call.Family{}
