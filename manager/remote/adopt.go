package remote

import (
	"context"
	"net/http"
)

// Adoption is a request to turn an unmanaged server into a managed database: POST /v1/bdbs/adopt.
type Adoption struct {
	Name        string `json:"name"`
	Address     string `json:"address"`
	User        string `json:"username,omitempty"`
	Password    string `json:"password,omitempty"`
	Replication *bool  `json:"replication,omitempty"`
	// If the server uses TLS: the contents of its certificate, key and CA files.
	Certificate    string `json:"tls_certificate,omitempty"`
	Key            string `json:"tls_key,omitempty"`
	Authorities    string `json:"tls_authorities,omitempty"`
	NewCertificate bool   `json:"new_certificate,omitempty"`
}

// Adopt turns an unmanaged server into a managed database. If wait is set, it waits until the
// database is active.
func (c *Client) Adopt(ctx context.Context, a Adoption, wait bool, tell Notify) (*Database, error) {
	d := &Database{}
	if err := c.Ask(ctx, http.MethodPost, "/v1/bdbs/adopt", a, d); err != nil || !wait {
		return d, err
	}
	return c.awaitReady(ctx, d.ID, tell)
}
