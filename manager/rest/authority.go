package rest

import (
	"fmt"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// authority adds the routes that show and rotate the cluster's certificate authority (CA). Redis
// Enterprise has no such routes, because its operators supply the certificates.
func (a *api) authority() {
	a.handle("GET /v1/cluster/authority", access.ViewCluster, func(r *request) (any, error) { return a.describeAuthority(r.s), nil })
	a.handle("POST /v1/cluster/authority/{action}", access.UpdateCluster, func(r *request) (any, error) {
		var err error
		switch r.PathValue("action") {
		case "replace":
			err = a.m.Authority().Replace(r.Context(), r.who.Name)
		case "retire":
			err = a.m.Authority().Retire(r.Context(), r.who.Name)
		default:
			err = &state.Problem{Code: "not_found", Text: "unknown action: expected replace or retire", Missing: true}
		}
		return a.describeAuthority(a.m.State()), err
	})
}

// describeAuthority returns the trusted CAs and the stage of their rotation.
func (a *api) describeAuthority(s *state.State) map[string]any {
	c := &s.Cluster
	stage, text := "stays", fmt.Sprintf("The CA signs the certificates of all machines until %s. It is replaced automatically before it expires.", timestamp(state.Ends(c.Authority.Certificate)))
	switch {
	case c.FormerAuthority != "":
		stage, text = "retiring", "The new CA now signs certificates. The old one stays trusted until all machines have new certificates."
	case c.NextAuthority != nil && c.NextSigns:
		stage, text = "retiring", "The new CA will sign certificates as soon as all machines trust it."
	case c.NextAuthority != nil:
		stage, text = "replacing", "A new CA is trusted alongside the old one. Distribute ca.pem to clients that verify certificates, then retire the old CA."
	}
	return map[string]any{"expiration_date": timestamp(state.Ends(c.Authority.Certificate)), "status": stage, "description": text, "status_reason": a.m.Authority().Waiting(s), "trusted_certificates": trust.Trusted(c)}
}
