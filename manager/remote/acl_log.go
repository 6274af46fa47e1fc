package remote

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
)

// Refused is an entry of a database's ACL log, which counts denied commands and failed logins: GET
// /v1/bdbs/{uid}/acl_log.
type Refused struct {
	Count   int64  `json:"count"`
	Reason  string `json:"reason"`
	Context string `json:"context"`
	Object  string `json:"object"`
	User    string `json:"username"`
	Address string `json:"address"`
	First   string `json:"timestamp_created"`
	Last    string `json:"timestamp_last_updated"`
}

// Refused returns a database's ACL log, newest first. most limits the number of entries.
func (c *Client) Refused(ctx context.Context, database, most int) (all []Refused, err error) {
	err = c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/%d/acl_log?limit=%d", database, most), nil, &all)
	return all, err
}

// RefusedTable formats the ACL log as a table, oldest first.
func RefusedTable(all []Refused) *Table {
	t := &Table{Columns: []string{"LAST", "COUNT", "USER", "ADDRESS", "REASON", "OBJECT"}}
	for _, e := range slices.Backward(all) {
		t.Rows = append(t.Rows, []string{e.Last, strconv.FormatInt(e.Count, 10), e.User, e.Address, e.Reason, e.Object})
	}
	return t
}
