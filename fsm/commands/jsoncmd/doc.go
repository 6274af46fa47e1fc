// Package jsoncmd implements the JSON type and the JSON.* commands.
//
// A write computes a new document from the immutable old one, and stores it only if all matches
// succeed. Changing the document in place would allocate less, but a failed write would need undoing.
//
// For a JSONPath, most commands reply with an array that has an element for each match, which is
// null if the match has the wrong type. For a legacy path, they reply with one value or an error.
package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Family contains the JSON type and its commands.
var Family = call.Family{Commands: commands(), Types: []*keyspace.ObjectType{objectType}}
