package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Events returns the latest entries of the event log as raw JSON, newest first.
func (c *Client) Events(ctx context.Context, most int, since time.Time) (json.RawMessage, error) {
	q := url.Values{"order": {"desc"}, "limit": {strconv.Itoa(most)}}
	if !since.IsZero() {
		q.Set("stime", since.UTC().Format(time.RFC3339))
	}
	var raw json.RawMessage
	return raw, c.Ask(ctx, http.MethodGet, "/v1/logs?"+q.Encode(), nil, &raw)
}

// LogTable is EventTable with Quorate's terms in place of Redis Enterprise's.
func LogTable(raw json.RawMessage) (*Table, error) {
	t, err := EventTable(raw)
	if err == nil {
		t.translate()
	}
	return t, err
}

// EventTable formats the result of Events as a table, oldest first.
func EventTable(raw json.RawMessage) (*Table, error) {
	var all []struct {
		Time     string `json:"time"`
		Type     string `json:"type"`
		Severity string `json:"severity"`
		Who      string `json:"originator_username"`
		Database int    `json:"bdb_uid"`
		Node     string `json:"node_uid"`
		Text     string `json:"description"`
	}
	if err := json.Unmarshal(raw, &all); err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	t := &Table{Columns: []string{"TIME", "SEVERITY", "WHO", "WHAT", "WHERE", "DESCRIPTION"}}
	for _, e := range slices.Backward(all) {
		where := "-"
		if e.Database != 0 && e.Node != "" {
			where = fmt.Sprintf("db:%d,node:%s", e.Database, e.Node)
		} else if e.Database != 0 {
			where = fmt.Sprintf("db:%d", e.Database)
		} else if e.Node != "" {
			where = "node:" + e.Node
		}
		t.Rows = append(t.Rows, []string{e.Time, e.Severity, e.Who, e.Type, where, e.Text})
	}
	return t, nil
}

// ServerLog is the tail of the log of one of a database's servers: GET /v1/bdbs/{uid}/logs.
type ServerLog struct {
	Machine string   `json:"node_uid"`
	Server  string   `json:"server"`
	Lines   []string `json:"lines"`
	Error   string   `json:"error,omitempty"`
}

// ServerLogs returns the last log lines of a database's server on one machine, or of all its
// servers if machine is 0.
func (c *Client) ServerLogs(ctx context.Context, database, machine, lines int) (all []ServerLog, err error) {
	q := url.Values{"lines": {strconv.Itoa(lines)}}
	if machine != 0 {
		q.Set("node_uid", strconv.Itoa(machine))
	}
	return all, c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d/logs?%s", database, q.Encode()), nil, &all)
}

// Slow is the slow log of a database, newest first: GET /v1/bdbs/{uid}/slowlog.
type Slow struct {
	Commands []struct {
		Time     time.Time `json:"time"`
		Duration int64     `json:"duration"` // µs
		Command  []string  `json:"command"`
		Client   string    `json:"client"`
		Name     string    `json:"client_name"`
		Machine  string    `json:"node_uid"`
	} `json:"commands"`
	Total      int               `json:"total"`
	Unanswered map[string]string `json:"unanswered"` // errors, by machine
}

// Slow returns the slow log entries that contain search. most limits their number.
func (c *Client) Slow(ctx context.Context, database, most int, search string) (*Slow, error) {
	s, q := &Slow{}, url.Values{"limit": {strconv.Itoa(most)}, "search": {search}}
	return s, c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d/slowlog?%s", database, q.Encode()), nil, s)
}

// ForgetSlow resets the slow log on all servers of a database.
func (c *Client) ForgetSlow(ctx context.Context, database int) error {
	return c.Ask(ctx, http.MethodDelete, fmt.Sprintf("/v1/bdbs/%d/slowlog", database), nil, nil)
}

// Table formats the slow log as a table.
func (s *Slow) Table() *Table {
	t := &Table{Columns: []string{"TIME", "MS", "MACHINE", "CLIENT", "COMMAND"}}
	for _, one := range s.Commands {
		client := one.Client
		if one.Name != "" {
			client += " " + one.Name
		}
		t.Rows = append(t.Rows, []string{one.Time.UTC().Format("2006-01-02T15:04:05Z"), fmt.Sprintf("%.1f", float64(one.Duration)/1000), one.Machine, client, strings.Join(one.Command, " ")})
	}
	return t
}
