package remote

import (
	"context"
	"net/http"
)

// Unlock clears a user's lockout after failed logins.
func (c *Client) Unlock(ctx context.Context, user string) error {
	return c.Ask(ctx, http.MethodPost, "/v1/users/actions/unlock", map[string]string{"username": user}, nil)
}

// ChangePassword edits a user's passwords. what is "password" (replace all), "add-password" or
// "remove-password". For the first two, an empty password makes the manager generate one, which is
// returned.
func (c *Client) ChangePassword(ctx context.Context, what, user, password string) (string, error) {
	in := map[string]string{"username": user, "new_password": password}
	method := map[string]string{"password": http.MethodPut, "add-password": http.MethodPost, "remove-password": http.MethodDelete}[what]
	if what == "remove-password" {
		in = map[string]string{"username": user, "old_password": password}
	}
	var said generatedPassword
	err := c.Ask(ctx, method, "/v1/users/password", in, &said)
	return said.Password, err
}
