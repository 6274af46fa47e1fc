package admin

import (
	"fmt"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/slots"
)

// What a cluster agrees on is in the control group's log and state, and goes to every node whole with each change. And the
// rules of a user who may not do everything stand in front of each of his scripts in a group's log. So there is a limit to
// what a change may add. What is larger already, from an earlier release or a node's own configuration, stays and can be made
// smaller.
const (
	largestSetting = 64 << 10 // bytes of one directive's value
	largestRules   = 64 << 10 // of one user's name and rules
	largestUsers   = 4 << 20  // of all users together
)

// fitSettings returns an error if a value is too large to be agreed on.
func fitSettings(values map[string]string) error {
	for name, value := range values {
		if len(value) > largestSetting {
			return config.Refused(name, fmt.Errorf("the value has %d bytes, but a cluster-wide setting is limited to %d", len(value), largestSetting))
		}
	}
	return nil
}

// fitUsers returns an error if a change makes the rules of a user, or of all of them, too large.
func fitUsers(before, next slots.Users) error {
	size := func(u slots.User) int { return len(u.Name) + len(u.Rules) }
	old, oldTotal, total := map[string]int{}, 0, 0
	for _, u := range before.All {
		old[string(u.Name)] = size(u)
		oldTotal += size(u)
	}
	for _, u := range next.All {
		n := size(u)
		total += n
		if n > largestRules && n > old[string(u.Name)] {
			return fmt.Errorf("the rules of user '%.64s' would take %d bytes, but a "+
				"cluster allows %d per user: use fewer, broader patterns", u.Name, n, largestRules)
		}
	}
	if total > largestUsers && total > oldTotal {
		return fmt.Errorf("the rules of all users would take %d bytes, but a cluster allows %d", total, largestUsers)
	}
	return nil
}
