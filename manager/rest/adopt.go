package rest

import (
	"cmp"

	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/state"
)

// adopt handles POST /v1/bdbs/adopt, which turns a running unmanaged server into a managed
// database. The configuration is read from the server, and the response is that of POST /v1/bdbs.
// Redis Enterprise has no such route: it copies the data (replica_sources), and clients must
// switch.
func (a *api) adopt(r *request) (any, error) {
	var in struct {
		Name     string `json:"name"`
		Address  string `json:"address"` // HOST:PORT of one of the server's nodes
		User     string `json:"username"`
		Password string `json:"password"`
		Copies   *bool  `json:"replication"` // default: true if the server has several nodes
		// If the server uses TLS: its certificate, key and CAs, in PEM.
		Certificate    string `json:"tls_certificate"`
		Key            string `json:"tls_key"`
		Authorities    string `json:"tls_authorities"`
		NewCertificate bool   `json:"new_certificate"` // present the machines' certificates instead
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
	return a.shown(a.m.Adopt(r.Context(), r.who.Name, in.Name, from, in.Copies, r.dryRun()))
}
