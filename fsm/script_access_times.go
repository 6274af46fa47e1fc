package fsm

import "github.com/quorate/quorate/rules"

// Each replica tracks its own accesses, so OBJECT IDLETIME and OBJECT FREQ reply differently on each.
// A script that every replica runs may pass such a reply on to its client, but must not act on it.
//
// The alternative is to log the primary's reply, as for PUBSUB (script_queries.go). Every script with
// the word OBJECT would then need a savepoint, and would run twice.

const errScriptAccessTimes = "A script cannot write after OBJECT IDLETIME or FREQ, or call them inside ONCE, " +
	"because replicas get different replies: call them from the client, or in a separate script"

// checkAccessTimes refuses a command if the replicas could store different results because of it.
func (h *scriptHost) checkAccessTimes(cmd *Command) (refused string) {
	if !h.logged() || !h.rules().Has(rules.AccessTimes) {
		return ""
	}
	h.sawAccess = h.sawAccess || cmd.Name == "IDLETIME" || cmd.Name == "FREQ"
	if h.sawAccess && (cmd.Write != nil || cmd.Logged != nil || h.read.recorded) {
		return errScriptAccessTimes
	}
	return ""
}
