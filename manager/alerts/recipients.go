package alerts

import (
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
)

// wants reports whether a user subscribes to an alert and may view the object that it concerns.
func wants(s *state.State, u *state.User, l *Line) bool {
	if u.Mail.Off || !strings.Contains(u.Email, "@") {
		return false
	}
	p := access.Principal{Name: u.Key(), User: u.ID, How: access.Password, Grants: s.GrantsOf(u)}
	if l.Database != 0 {
		return (slices.Contains(u.Mail.Databases, "all") || slices.Contains(u.Mail.Databases, strconv.Itoa(l.Database))) && p.Sees(l.Database)
	}
	return u.Mail.Cluster && p.May(access.ViewCluster)
}

// linesFor returns the alerts that a user should receive.
func linesFor(s *state.State, u *state.User, all []Line) (own []Line) {
	for _, l := range all {
		if wants(s, u, &l) {
			own = append(own, l)
		}
	}
	return own
}

// recipients returns the IDs of the users who should receive at least one of the alerts.
func recipients(s *state.State, all []Line) (ids []int) {
	for _, u := range s.Cluster.UserList() {
		if linesFor(s, u, all) != nil {
			ids = append(ids, u.ID)
		}
	}
	return ids
}
