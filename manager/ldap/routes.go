package ldap

import (
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
)

// Routes returns the API routes for the LDAP settings and group mappings.
func Routes(c Cluster) []*route.Route {
	editor := func(r *route.Request) Editor { return Editor{Cluster: c, By: r.Who, Try: r.Try} }
	write := func(r *route.Request, id int) (any, error) {
		if err := r.Decode(&Mapping{}); err != nil {
			return nil, err
		}
		return editor(r).Map(r.Context(), id, r.Body)
	}
	return []*route.Route{
		{Pattern: "GET /v1/cluster/ldap", Right: access.ViewLDAP, Run: func(r *route.Request) (any, error) { return redacted(Of(r.State)), nil }},
		{Pattern: "PUT /v1/cluster/ldap", Right: access.ConfigureLDAP, Tries: true, Run: func(r *route.Request) (any, error) {
			if err := r.Decode(&Settings{}); err != nil {
				return nil, err
			}
			now, err := editor(r).Configure(r.Context(), r.Body)
			if err != nil {
				return nil, err
			}
			return redacted(now), nil
		}},
		{Pattern: "DELETE /v1/cluster/ldap", Right: access.ConfigureLDAP, Tries: true, Run: func(r *route.Request) (any, error) {
			return map[string]any{}, editor(r).Remove(r.Context())
		}},
		{Pattern: "POST /v1/cluster/ldap/test", Right: access.ConfigureLDAP, Run: func(r *route.Request) (any, error) {
			var in struct {
				Name     string `json:"username"`
				Password string `json:"password"`
			}
			if err := r.Decode(&in); err != nil {
				return nil, err
			}
			steps, err := Test(r.Context(), r.State, in.Name, in.Password)
			if err != nil {
				return nil, err
			}
			return map[string]any{"steps": steps}, nil
		}},
		{Pattern: "GET /v1/ldap_mappings", Right: access.ViewLDAP, Run: func(r *route.Request) (any, error) {
			return append([]*Mapping{}, Mappings(r.State)...), nil
		}},
		{Pattern: "GET /v1/ldap_mappings/{uid}", Right: access.ViewLDAP, Run: func(r *route.Request) (any, error) {
			id, err := r.Number("uid")
			if err != nil {
				return nil, err
			}
			for _, m := range Mappings(r.State) {
				if m.ID == id {
					return m, nil
				}
			}
			return nil, missing(id)
		}},
		{Pattern: "POST /v1/ldap_mappings", Right: access.ConfigureLDAP, Tries: true, Run: func(r *route.Request) (any, error) { return write(r, 0) }},
		{Pattern: "PUT /v1/ldap_mappings/{uid}", Right: access.ConfigureLDAP, Tries: true, Run: func(r *route.Request) (any, error) {
			id, err := r.Number("uid")
			if err != nil {
				return nil, err
			}
			return write(r, id)
		}},
		{Pattern: "DELETE /v1/ldap_mappings/{uid}", Right: access.ConfigureLDAP, Tries: true, Run: func(r *route.Request) (any, error) {
			id, err := r.Number("uid")
			if err != nil {
				return nil, err
			}
			return map[string]any{}, editor(r).Unmap(r.Context(), id)
		}},
	}
}

// redacted returns the settings for a response, with the password masked and unset fields omitted.
func redacted(c *Settings) map[string]any {
	all := map[string]any{}
	for name, text := range fields(c) {
		switch {
		case string(text) == `""` || string(text) == "null":
		case name == "bind_pass":
			all[name] = Hidden
		default:
			all[name] = text
		}
	}
	return all
}
