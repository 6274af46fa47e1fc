package rest

import (
	"cmp"

	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/state"
)

// adopt answers POST /v1/bdbs/adopt, which Redis Enterprise doesn't have: there data is copied from a server (replica_sources), whose clients
// then have to go to another one. The database is described by the server, so the request only names it. The answer is that of POST /v1/bdbs.
func (a *api) adopt(r *request) (any, error) {
	var in struct {
		Name     string `json:"name"`
		Address  string `json:"address"` // HOST:PORT of one of the server's nodes
		User     string `json:"username"`
		Password string `json:"password"`
		Copies   *bool  `json:"replication"` // not given: if the server has several nodes
		// What the server's files say, if it speaks TLS, in PEM.
		Certificate    string `json:"tls_certificate"`
		Key            string `json:"tls_key"`
		Authorities    string `json:"tls_authorities"`
		NewCertificate bool   `json:"new_certificate"` // clients are to see that of the cluster's machines
	}
	if err := decodeAll(r.body, &in); err != nil {
		return nil, err
	}
	if in.Address == "" {
		return nil, state.Invalid("invalid_source", "address is required: specify the server to adopt")
	}
	from := adopt.Source{Address: in.Address, User: cmp.Or(in.User, "default"), Password: in.Password, Authorities: in.Authorities, NewCertificate: in.NewCertificate}
	if in.Certificate != "" || in.Key != "" {
		from.Own = &state.Identity{Certificate: in.Certificate, Key: in.Key}
	}
	return a.shown(a.m.Adopt(r.Context(), r.who.Name, in.Name, from, in.Copies, r.try()))
}
