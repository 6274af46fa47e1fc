package console

import (
	"slices"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
)

// Routes returns the API routes that only the console needs.
func Routes() []*route.Route {
	return []*route.Route{{Pattern: "GET /v1/users/self", Right: access.OwnAccount, Run: func(r *route.Request) (any, error) {
		all := map[string]any{"uid": r.Who.User, "name": r.Who.Name, "email": "", "rights": rightsOf(r.Who), "console_version": Version()}
		if u := r.State.Cluster.UserByID(r.Who.User); u != nil {
			all["name"], all["email"] = u.Name, u.Email
			if u.Name == "" {
				all["name"] = u.Email
			}
		}
		return all, nil
	}}}
}

// rightsOf maps each permission of a principal to true if it is cluster-wide, and otherwise to a
// list of database IDs.
func rightsOf(who *access.Principal) map[access.Right]any {
	all := map[access.Right]any{}
	for _, g := range who.Grants {
		for _, right := range g.Role.Rights() {
			switch has := all[right].(type) {
			case bool:
			case []int:
				all[right] = slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(has), g.Databases...))))
				if g.Databases == nil {
					all[right] = true
				}
			default:
				all[right] = append([]int{}, g.Databases...)
				if g.Databases == nil {
					all[right] = true
				}
			}
		}
	}
	return all
}
