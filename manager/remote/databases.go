package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file is the REST client behind the command line's database commands. The API responds as
// soon as it has stored a request, and the cluster applies it in the background. To wait for the
// result, the client therefore polls the database, and passes progress messages to tell.

// Find returns a database by its name or number, which may follow "db:".
func (c *Client) Find(ctx context.Context, which string) (*Database, error) {
	var all []*Database
	if err := c.Ask(ctx, http.MethodGet, "/v1/bdbs", nil, &all); err != nil {
		return nil, err
	}
	return find(all, which)
}

func find(all []*Database, which string) (*Database, error) {
	named := slices.IndexFunc(all, func(d *Database) bool { return d.Name == which })
	numbered := slices.IndexFunc(all, func(d *Database) bool { return strconv.Itoa(d.ID) == strings.TrimPrefix(which, "db:") })
	if named < 0 {
		named = numbered
	} else if numbered >= 0 && numbered != named {
		return nil, fmt.Errorf("%s is both the name of one database and the ID of another: write db:%d for the one with that name, or db:%[1]s for %[3]s",
			which, all[named].ID, all[numbered].Name)
	}
	if named < 0 {
		return nil, &Refusal{Status: http.StatusNotFound, Code: "db_not_found", Text: fmt.Sprintf("there is no database %.80s", which)}
	}
	return all[named], nil
}

// ClientPassword is the field with the password of a database's clients.
const ClientPassword = "authentication_redis_pass"

// NoPassword is the value of ClientPassword that explicitly removes the password. An empty Go
// string is rejected instead, because it is probably a mistake.
var NoPassword = json.RawMessage(`""`)

// Value converts command-line text to the value of an API field: raw JSON if the text is valid
// JSON, and otherwise a string. A client password stays a string even if it looks like a number.
func Value(field, text string) any {
	if !json.Valid([]byte(text)) || field == ClientPassword && text != "null" && text[0] != '"' {
		return text
	}
	return json.RawMessage(text)
}

// checkFields rejects probable input mistakes that the API would accept: it ignores null, and an
// empty password opens the database to everyone.
func checkFields(fields map[string]any) error {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		switch v := fields[name].(type) {
		case json.RawMessage:
			if string(v) == "null" {
				return fmt.Errorf("%s: null is not allowed; specify a value", Clean(name))
			}
		case string:
			if !utf8.ValidString(v) { // JSON encoding would replace the invalid bytes
				return fmt.Errorf("%s: the value is not valid UTF-8", Clean(name))
			}
		}
	}
	if fields[ClientPassword] == "" {
		return errors.New("the password is empty; to let anyone who can reach the port use the database, run \"quorate manager database change DATABASE --no-client-password\"")
	}
	return nil
}

// CreateDatabase creates a database from API fields. If wait is set, it waits until the database is
// active.
func (c *Client) CreateDatabase(ctx context.Context, fields map[string]any, wait bool, tell Notify) (*Database, error) {
	if err := checkFields(fields); err != nil {
		return nil, err
	}
	return c.change(ctx, http.MethodPost, "/v1/bdbs", fields, wait, tell)
}

// ChangeDatabase changes fields of a database. If wait is set, it waits until the change is
// applied.
func (c *Client) ChangeDatabase(ctx context.Context, id int, fields map[string]any, wait bool, tell Notify) (*Database, error) {
	if err := checkFields(fields); err != nil {
		return nil, err
	}
	return c.change(ctx, http.MethodPut, fmt.Sprintf("/v1/bdbs/%d", id), fields, wait, tell)
}

// AddPassword adds a second client password to a database.
func (c *Client) AddPassword(ctx context.Context, id int, password any, wait bool, tell Notify) (*Database, error) {
	return c.change(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/%d/passwords", id), map[string]any{"password": password}, wait, tell)
}

// RemovePassword removes one of a database's two client passwords.
func (c *Client) RemovePassword(ctx context.Context, id int, password any, wait bool, tell Notify) (*Database, error) {
	return c.change(ctx, http.MethodDelete, fmt.Sprintf("/v1/bdbs/%d/passwords", id), map[string]any{"password": password}, wait, tell)
}

// change sends a request that changes a database, and optionally waits until it is applied. The
// returned database keeps the notices of the initial response.
func (c *Client) change(ctx context.Context, method, path string, in map[string]any, wait bool, tell Notify) (*Database, error) {
	said := &Database{}
	if err := c.Ask(ctx, method, path, in, said); err != nil || !wait {
		return said, err
	}
	d, err := c.awaitReady(ctx, said.ID, tell)
	d.Notices = said.Notices
	return d, err
}

// UpgradeDatabase upgrades a database to the manager's release. If wait is set, it waits until the
// upgrade is complete.
func (c *Client) UpgradeDatabase(ctx context.Context, id int, wait bool, tell Notify) (*Database, error) {
	d := &Database{}
	if err := c.Ask(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/%d/upgrade", id), nil, d); err != nil || !wait {
		return d, err
	}
	return c.awaitReady(ctx, id, tell)
}

// awaitReady waits until a database is active and reports no problem, or its creation has failed.
func (c *Client) awaitReady(ctx context.Context, id int, tell Notify) (*Database, error) {
	d := &Database{}
	err := await(ctx, tell, func() (bool, string, error) {
		*d = Database{}
		if err := c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d", id), nil, d); err != nil {
			return false, "", err
		}
		if d.Status == "creation-failed" {
			return false, "", &Refusal{Code: "creation_failed", Text: fmt.Sprintf("cannot create %s: %s", d.Name, d.Reason)}
		}
		if d.Status == "active" && d.Reason == "" {
			return true, "", nil
		}
		return false, strings.TrimSuffix(d.Status+c.progress(ctx, d)+": "+d.Reason, ": "), nil
	})
	return d, err
}

// progress returns a suffix such as ", 30% done" for the database's current action, rounded down to
// tens. It returns "" if the progress is unknown or below 10%.
func (c *Client) progress(ctx context.Context, d *Database) string {
	var now action
	if err := c.Ask(ctx, http.MethodGet, "/v1/actions/"+d.Action, nil, &now); err != nil {
		return "" // the action may have just ended
	}
	percent, err := strconv.Atoi(now.Progress)
	if err != nil || percent < 10 {
		return ""
	}
	return fmt.Sprintf(", %d%% done", percent/10*10)
}

// DeleteDatabase deletes a database and its data. If wait is set, it waits until the database is
// gone and its port is free.
func (c *Client) DeleteDatabase(ctx context.Context, id int, wait bool, tell Notify) error {
	path := fmt.Sprintf("/v1/bdbs/%d", id)
	c.beforeDeletingRegion(ctx, id, tell)
	if err := c.Ask(ctx, http.MethodDelete, path, nil, nil); err != nil || !wait {
		return err
	}
	return await(ctx, tell, func() (bool, string, error) {
		d := &Database{}
		err := c.Ask(ctx, http.MethodGet, path, nil, d)
		if missing(err) {
			return true, "", nil
		}
		return false, strings.TrimSuffix(d.Status+": "+d.Reason, ": "), err
	})
}

func missing(err error) bool {
	var r *Refusal
	return errors.As(err, &r) && r.Status == http.StatusNotFound
}
