package admin

import (
	"fmt"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/slots"
)

// Size limits for cluster-wide settings and users. Both are stored in the control group's log and
// state, and are sent in full to every node with each change. The rules of a restricted user also
// precede each of that user's scripts in a shard's log.
//
// Anything that already exceeds a limit, because it came from an earlier release or a node's own
// configuration, is kept. Such users can shrink in steps, but a setting's next value must fit.
const (
	maxSettingBytes  = 64 << 10 // One directive's value.
	maxUserBytes     = 64 << 10 // One user's name and rules.
	maxAllUsersBytes = 4 << 20
)

// checkSettingSizes returns an error if a value is too large for a cluster-wide setting.
func checkSettingSizes(values map[string]string) error {
	for name, value := range values {
		if len(value) > maxSettingBytes {
			return config.Refused(name, fmt.Errorf("the value has %d bytes, but a cluster-wide setting is limited to %d", len(value), maxSettingBytes))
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
		if n > maxUserBytes && n > old[string(u.Name)] {
			return fmt.Errorf("the rules of user '%.64s' would take %d bytes, but a "+
				"cluster allows %d per user: use fewer, broader patterns", u.Name, n, maxUserBytes)
		}
	}
	if total > maxAllUsersBytes && total > oldTotal {
		return fmt.Errorf("the rules of all users would take %d bytes, but a cluster allows %d", total, maxAllUsersBytes)
	}
	return nil
}
