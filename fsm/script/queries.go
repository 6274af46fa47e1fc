package script

import "strings"

// This file detects scripts that may call PUBSUB or COMMAND. Those replies differ between nodes, so
// a script in the Raft log is rolled back and runs again with the replies of the client's node
// (fsm/script_queries.go). Preparing for a rollback has a cost, which this check spares other
// scripts.

// NamesQuery reports whether a script's text contains the string literal "PUBSUB" or "COMMAND", in
// any case and with either kind of quotes. Such a script may ask about the server.
func NamesQuery(text string) bool {
	for {
		at := strings.IndexAny(text, `'"`)
		if at < 0 {
			return false
		}
		quote := text[at]
		text = text[at+1:]
		for _, name := range [...]string{"pubsub", "command"} {
			if len(text) > len(name) && text[len(name)] == quote && strings.EqualFold(text[:len(name)], name) {
				return true
			}
		}
	}
}
