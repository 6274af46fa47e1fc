// Package tscmd implements the time series commands.
//
// Package timeseries implements the data structure. Queries by label involve all shards, so they
// usually run as server commands in package admin; see query.go.
package tscmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/timeseries"
)

// Family lists the commands and types.
var Family = call.Family{Commands: commands(), Types: []*keyspace.ObjectType{timeseries.Type}, Relink: relink}
