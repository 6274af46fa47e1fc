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

// NoPassword is its value for a database that everybody may use. Somebody has to mean that: an empty text is a slip.
var NoPassword = json.RawMessage(`""`)

// Value returns what a text means that somebody has typed for a field: JSON, or else the text itself. A password may look like a number.
func Value(field, text string) any {
	if !json.Valid([]byte(text)) || field == ClientPassword && text != "null" && text[0] != '"' {
		return text
	}
	return json.RawMessage(text)
}

// slips returns what is wrong with fields that somebody has typed, and that the API would take: there null is as good as nothing, and an empty
// password opens the database.
func slips(fields map[string]any) error {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		switch v := fields[name].(type) {
		case json.RawMessage:
			if string(v) == "null" {
				return fmt.Errorf("%s: null is not allowed; specify a value", Clean(name))
			}
		case string:
			if !utf8.ValidString(v) { // other bytes would be replaced
				return fmt.Errorf("%s: the value is not valid UTF-8", Clean(name))
			}
		}
	}
	if fields[ClientPassword] == "" {
		return errors.New("the password is empty; to let anyone who can reach the port use the database, run \"quorate manager database change DATABASE --no-client-password\"")
	}
	return nil
}

// CreateDatabase makes a database with the fields of the API, and returns it when clients are served. Without wait it returns at once.
func (c *Client) CreateDatabase(ctx context.Context, fields map[string]any, wait bool, tell Notify) (*Database, error) {
	if err := slips(fields); err != nil {
		return nil, err
	}
	return c.changed(ctx, http.MethodPost, "/v1/bdbs", fields, wait, tell)
}

// ChangeDatabase changes fields of a database, and returns it when that is done.
func (c *Client) ChangeDatabase(ctx context.Context, id int, fields map[string]any, wait bool, tell Notify) (*Database, error) {
	if err := slips(fields); err != nil {
		return nil, err
	}
	return c.changed(ctx, http.MethodPut, fmt.Sprintf("/v1/bdbs/%d", id), fields, wait, tell)
}

// AddPassword lets clients of a database have another password beside the one that they have.
func (c *Client) AddPassword(ctx context.Context, id int, password any, wait bool, tell Notify) (*Database, error) {
	return c.changed(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/%d/passwords", id), map[string]any{"password": password}, wait, tell)
}

// RemovePassword ends one of two passwords.
func (c *Client) RemovePassword(ctx context.Context, id int, password any, wait bool, tell Notify) (*Database, error) {
	return c.changed(ctx, http.MethodDelete, fmt.Sprintf("/v1/bdbs/%d/passwords", id), map[string]any{"password": password}, wait, tell)
}

// changed asks for a change, and returns the database when that is done, with what the manager has said of it.
func (c *Client) changed(ctx context.Context, method, path string, in map[string]any, wait bool, tell Notify) (*Database, error) {
	said := &Database{}
	if err := c.Ask(ctx, method, path, in, said); err != nil || !wait {
		return said, err
	}
	d, err := c.ready(ctx, said.ID, tell)
	d.Notices = said.Notices
	return d, err
}

// UpgradeDatabase has a database run the release of the managers, and returns it when that is done.
func (c *Client) UpgradeDatabase(ctx context.Context, id int, wait bool, tell Notify) (*Database, error) {
	d := &Database{}
	if err := c.Ask(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/%d/upgrade", id), nil, d); err != nil || !wait {
		return d, err
	}
	return c.ready(ctx, id, tell)
}

// ready waits until a database is as it is wanted.
func (c *Client) ready(ctx context.Context, id int, tell Notify) (*Database, error) {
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

// progress returns how much of a change is done, in tens of percent as people read it; "" at first, and if nobody knows.
func (c *Client) progress(ctx context.Context, d *Database) string {
	var now action
	if err := c.Ask(ctx, http.MethodGet, "/v1/actions/"+d.Action, nil, &now); err != nil {
		return "" // it has just ended
	}
	percent, err := strconv.Atoi(now.Progress)
	if err != nil || percent < 10 {
		return ""
	}
	return fmt.Sprintf(", %d%% done", percent/10*10)
}

// DeleteDatabase deletes a database with its data, and returns when its port is free.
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
