package fsm

import "github.com/quorate/quorate/rules"

// Each replica tracks its own accesses, so OBJECT IDLETIME and OBJECT FREQ reply differently on each.
// A script that every replica runs must not see such a reply. Refusing only its later writes would not
// be enough, because other calls can make a replica roll back the earlier ones.
//
// The alternative is to log the primary's reply, as for PUBSUB (script_queries.go). Every script with
// the word OBJECT would then need a savepoint, and would run twice.

const errScriptAccessTimes = "OBJECT IDLETIME and OBJECT FREQ differ between replicas, so this script cannot call them: " +
	"call them from the client, or with EVAL_RO or FCALL_RO outside ONCE"

// checkAccessTimes refuses a command whose reply could make the replicas diverge.
func (h *scriptHost) checkAccessTimes(cmd *Command) (refused string) {
	if (cmd.Name == "IDLETIME" || cmd.Name == "FREQ") && h.logged() && h.rules().Has(rules.AccessTimes) {
		return errScriptAccessTimes
	}
	return ""
}
