package remote

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// Account is a database user: a user that exists in only one database. It was created for an
// application, or came with an adopted server.
type Account struct {
	Name    string `json:"name"`
	Status  string `json:"status"` // active or off
	Open    bool   `json:"open_to_all"`
	Rules   string `json:"acl"`
	ACL     string `json:"redis_acl_name"` // "" if the user has its own rules
	Adopted bool   `json:"adopted"`
}

// Accounts returns the users of a database besides default.
func (c *Client) Accounts(ctx context.Context, database int) (all []Account, err error) {
	return all, c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d/users", database), nil, &all)
}

func accountPath(database int, name string) string {
	return fmt.Sprintf("/v1/bdbs/%d/users/%s", database, url.PathEscape(name))
}

// SetAccountPassword replaces all passwords of a database user.
func (c *Client) SetAccountPassword(ctx context.Context, database int, name, password string) error {
	return c.Ask(ctx, http.MethodPut, accountPath(database, name), map[string]string{"password": password}, nil)
}

// CreateAccount creates a database user. If password is empty, the manager generates one, which is
// returned. An acl of 0 means Full Access.
func (c *Client) CreateAccount(ctx context.Context, database int, name string, acl int, password string) (string, error) {
	fields := map[string]any{"name": name}
	if acl != 0 {
		fields["redis_acl_uid"] = acl
	}
	if password != "" {
		fields["password"] = password
	}
	var said generatedPassword
	err := c.Ask(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/%d/users", database), fields, &said)
	return said.Password, err
}

// SetAccountACL changes the ACL of a database user.
func (c *Client) SetAccountACL(ctx context.Context, database int, name string, acl int) error {
	return c.Ask(ctx, http.MethodPut, accountPath(database, name), map[string]int{"redis_acl_uid": acl}, nil)
}

// AddAccountPassword adds a second password to a database user. If password is empty, the manager
// generates one, which is returned.
func (c *Client) AddAccountPassword(ctx context.Context, database int, name, password string) (string, error) {
	var said generatedPassword
	err := c.Ask(ctx, http.MethodPost, accountPath(database, name)+"/passwords", map[string]string{"password": password}, &said)
	return said.Password, err
}

// RemoveAccountPassword removes one of a database user's two passwords.
func (c *Client) RemoveAccountPassword(ctx context.Context, database int, name, password string) error {
	return c.Ask(ctx, http.MethodDelete, accountPath(database, name)+"/passwords", map[string]string{"password": password}, nil)
}

// RemoveAccount deletes a database user.
func (c *Client) RemoveAccount(ctx context.Context, database int, name string) error {
	return c.Ask(ctx, http.MethodDelete, accountPath(database, name), nil, nil)
}

// AccountTable formats database users as a table.
func AccountTable(all []Account) *Table {
	t := &Table{Columns: []string{"NAME", "STATUS", "PASSWORD", "ACL", "MAY"}}
	for _, a := range all {
		password := "needed"
		if a.Open {
			password = "ANY"
		}
		t.Rows = append(t.Rows, []string{a.Name, strings.ToUpper(a.Status), password, dash(a.ACL), a.Rules})
	}
	return t
}

// SetPassword replaces the passwords of a cluster user. old is required only when users change
// their own password, so it is not needed over the local socket.
func (c *Client) SetPassword(ctx context.Context, user, old, password string) error {
	return c.Ask(ctx, http.MethodPut, "/v1/users/password", map[string]string{"username": user, "old_password": old, "new_password": password}, nil)
}
