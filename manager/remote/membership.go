package remote

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"
)

// bootstrap is the response to GET /v1/bootstrap.
type bootstrap struct {
	Status struct {
		State   string `json:"state"`
		Code    string `json:"error_code"`
		Details struct {
			Text string `json:"message"`
		} `json:"error_details"`
	} `json:"bootstrap_status"`
	Local struct {
		ID string `json:"uid"`
	} `json:"local_node_info"`
}

// Membership holds the parameters for creating or joining a cluster.
type Membership struct {
	Name           string   // name of the cluster to create
	Nodes          []string // addresses of machines in the cluster to join
	User, Password string
	Address        string // this machine's address; "" selects its first one
	External       []string
	Zone           string
}

// Create creates a cluster on the manager's machine, with m.User as its administrator.
func (c *Client) Create(ctx context.Context, m Membership, tell Notify) error {
	return c.enter(ctx, "create_cluster", m, tell)
}

// Join adds the manager's machine to an existing cluster.
func (c *Client) Join(ctx context.Context, m Membership, tell Notify) error {
	return c.enter(ctx, "join_cluster", m, tell)
}

func (c *Client) enter(ctx context.Context, action string, m Membership, tell Notify) error {
	// JSON encoding would replace invalid bytes, and the user could never log in.
	if !utf8.ValidString(m.User + m.Password) {
		return errors.New("the user name or password is not valid UTF-8")
	}
	identity := map[string]any{}
	for name, v := range map[string]string{"addr": m.Address, "rack_id": m.Zone} {
		if v != "" {
			identity[name] = v
		}
	}
	if len(m.External) > 0 {
		identity["external_addr"] = m.External
	}
	cluster := map[string]any{"name": m.Name}
	if m.Nodes != nil {
		cluster = map[string]any{"nodes": m.Nodes}
	}
	err := c.Ask(ctx, http.MethodPost, "/v1/bootstrap/"+action, map[string]any{"action": action, "cluster": cluster,
		"credentials": map[string]string{"username": m.User, "password": m.Password}, "node": map[string]any{"identity": identity}}, nil)
	if err != nil {
		return err
	}
	return await(ctx, tell, func() (bool, string, error) {
		var b bootstrap
		if err := c.Ask(ctx, http.MethodGet, "/v1/bootstrap", nil, &b); err != nil {
			return false, "", err
		}
		if b.Status.State == "error" {
			return false, "", &Refusal{Code: b.Status.Code, Text: b.Status.Details.Text}
		}
		return b.Status.State == "completed", strings.ReplaceAll(b.Status.State, "_", " "), nil
	})
}

// InCluster reports whether the manager's machine belongs to a cluster.
func (c *Client) InCluster(ctx context.Context) (bool, error) {
	var b bootstrap
	err := c.Ask(ctx, http.MethodGet, "/v1/bootstrap", nil, &b)
	return b.Status.State == "completed", err
}
