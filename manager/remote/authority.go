package remote

import (
	"context"
	"net/http"
)

// Authority is the status of the cluster's certificate authority (CA).
type Authority struct {
	Status  string `json:"status"` // stays, replacing or retiring
	Text    string `json:"description"`
	Reason  string `json:"status_reason"`        // the machines that a CA rotation is waiting for
	Trusted string `json:"trusted_certificates"` // the CA bundle for clients, in PEM
}

// AuthorityPath is the API path of the CA.
const AuthorityPath = "/v1/cluster/authority"

// Authority returns the status of the CA and of its rotation.
func (c *Client) Authority(ctx context.Context) (*Authority, error) {
	a := &Authority{}
	return a, c.Ask(ctx, http.MethodGet, AuthorityPath, nil, a)
}

// ReplaceAuthority starts a rotation: it creates a new CA, which is trusted alongside the old one.
func (c *Client) ReplaceAuthority(ctx context.Context) (*Authority, error) {
	a := &Authority{}
	return a, c.Ask(ctx, http.MethodPost, AuthorityPath+"/replace", nil, a)
}

// RetireAuthority makes the new CA the signer. If wait is set, it waits until the old CA is no
// longer trusted.
func (c *Client) RetireAuthority(ctx context.Context, wait bool, tell Notify) (*Authority, error) {
	a := &Authority{}
	if err := c.Ask(ctx, http.MethodPost, AuthorityPath+"/retire", nil, a); err != nil || !wait {
		return a, err
	}
	err := await(ctx, tell, func() (done bool, now string, err error) {
		if a, err = c.Authority(ctx); err != nil {
			return false, "", err
		}
		now = a.Text
		if a.Reason != "" {
			now += " Waiting " + a.Reason + "."
		}
		return a.Status == "stays", now, nil
	})
	return a, err
}
