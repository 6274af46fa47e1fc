package remote

import (
	"context"
	"net/http"
)

// Authority is the cluster's certificate authority.
type Authority struct {
	Status  string `json:"status"` // stays, replacing or retiring
	Text    string `json:"description"`
	Reason  string `json:"status_reason"`        // for which machines it waits
	Trusted string `json:"trusted_certificates"` // what clients need that verify certificates, in PEM
}

// AuthorityPath is where the API describes it.
const AuthorityPath = "/v1/cluster/authority"

// Authority asks how far the replacement of the authority is.
func (c *Client) Authority(ctx context.Context) (*Authority, error) {
	a := &Authority{}
	return a, c.Ask(ctx, http.MethodGet, AuthorityPath, nil, a)
}

// ReplaceAuthority makes a new authority, which is trusted beside the old one.
func (c *Client) ReplaceAuthority(ctx context.Context) (*Authority, error) {
	a := &Authority{}
	return a, c.Ask(ctx, http.MethodPost, AuthorityPath+"/replace", nil, a)
}

// RetireAuthority has the new one take over, and returns when the old one isn't trusted any more.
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
