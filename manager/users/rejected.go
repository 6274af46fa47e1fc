package users

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// The leading manager's Keeper copies users from the cluster's state to each database with ACL
// SETUSER. This file tracks and reports the users that a database refuses.
//
// A database rejects an ACL rule that is newer than its release or feature level. The Keeper then
// deletes the user there, because the previous rules may allow what the edit was meant to revoke.
//
// It retries on a timer, because a feature level rises without a change of the cluster's state.
// Its task must not stay due between attempts: a starting server admits no clients while it is due,
// so one rejected user would lock out all others.

// retryRejectedIn is the pause before rejected users are sent again.
const retryRejectedIn = 3 * time.Second

// A rejection lists the users whose rules a database has rejected. It is never modified.
type rejection struct {
	reasons map[string]string // The server's error, by user name.
	retryAt time.Time
}

// rejectionReason returns the server's message if err rejects an ACL rule, and otherwise "".
func rejectionReason(err error) string {
	const prefix = "Error in ACL SETUSER modifier"
	if err != nil {
		if _, rest, found := strings.Cut(err.Error(), prefix); found {
			return prefix + rest
		}
	}
	return ""
}

// describe returns the value of state.Database.UsersProblem for a database with these accounts.
func (r rejection) describe(accounts []Account) string {
	count, first := 0, ""
	for _, a := range accounts {
		if reason := r.reasons[a.Name]; reason != "" {
			count, first = count+1, cmp.Or(first, reason)
		}
	}
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("rejects the ACL rules of %d of its users, who cannot connect (%.300s)", count, first)
}

// recordProblem sets d.UsersProblem, and returns the events for the change. The result is never
// nil, so the caller's other edits are stored too.
func recordProblem(d *state.Database, problem string) []system.Event {
	if d.UsersProblem == problem {
		return []system.Event{}
	}
	if d.UsersProblem = problem; problem == "" {
		return []system.Event{{Type: events.UsersAccepted, Database: d.ID, Text: d.Wanted.Name}}
	}
	return []system.Event{{Type: events.UsersRejected, Database: d.ID, Text: d.Wanted.Name + " " + problem}}
}
