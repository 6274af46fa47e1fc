package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// This file shows Active-Active databases (CRDBs) on the command line. Such a database accepts
// writes in several clusters, and has one "instance" in each. Changes to it run in the background
// as tasks. The output follows Redis Enterprise's crdb-cli, so that existing scripts can parse it.

// CRDB is an Active-Active database: GET /v1/crdbs/{guid}.
type CRDB struct {
	GUID       string                     `json:"guid"`
	Name       string                     `json:"name"`
	Encryption json.RawMessage            `json:"encryption"`
	Causal     json.RawMessage            `json:"causal_consistency"`
	Protocol   int                        `json:"protocol_version"`
	FeatureSet int                        `json:"featureset_version"`
	Config     map[string]json.RawMessage `json:"default_db_config"`
	Instances  []struct {
		ID      int `json:"id"`
		Cluster struct {
			Name string `json:"name"`
			URL  string `json:"url"`
		} `json:"cluster"`
		Compression int                        `json:"compression"`
		Config      map[string]json.RawMessage `json:"db_config"`
	} `json:"instances"`
}

// CRDBsTable formats Active-Active databases as a table with one row per instance.
func CRDBsTable(all []CRDB) *Table {
	t := &Table{Columns: []string{"CRDB-GUID", "NAME", "REPL-ID", "CLUSTER-FQDN"}}
	for _, d := range all {
		for _, in := range d.Instances {
			t.Rows = append(t.Rows, []string{d.GUID, d.Name, strconv.Itoa(in.ID), in.Cluster.Name})
		}
	}
	return t
}

// Text formats the database as Redis Enterprise's crdb-cli does.
func (d *CRDB) Text() string {
	var b strings.Builder
	say := func(format string, args ...any) { b.WriteString(Clean(fmt.Sprintf(format, args...)) + "\n") }
	fields := func(indent string, all map[string]json.RawMessage) {
		for _, name := range slices.Sorted(maps.Keys(all)) {
			say("%s%s: %s", indent, name, asPython(all[name]))
		}
	}
	say("CRDB-GUID: %s", d.GUID)
	say("Name: %s", d.Name)
	say("Encryption: %s", asPython(d.Encryption))
	say("Causal consistency: %s", asPython(d.Causal))
	say("Protocol version: %d", d.Protocol)
	say("FeatureSet version: %d", d.FeatureSet)
	b.WriteString("Modules: []\nDefault-DB-Config:\n")
	fields("  ", d.Config)
	for _, in := range d.Instances {
		fmt.Fprintf(&b, "Instance:\n  Id: %d\n  Cluster:\n", in.ID)
		say("    FQDN: %s", in.Cluster.Name)
		say("    URL: %s", in.Cluster.URL)
		fmt.Fprintf(&b, "    Replication-Endpoint: <Default>\n    Replication TLS SNI: <Default>\n  Compression: %d\n  DB-Config:\n", in.Compression)
		fields("    ", in.Config)
	}
	return b.String()
}

// asPython formats a value as crdb-cli does: strings without quotes, booleans as True and False.
func asPython(value json.RawMessage) string {
	var text string
	if json.Unmarshal(value, &text) == nil {
		return text
	}
	return cmp.Or(map[string]string{"true": "True", "false": "False"}[string(value)], string(value))
}

// CRDBTask is a change of an Active-Active database: GET /v1/crdb_tasks/{id}.
type CRDBTask struct {
	ID        string `json:"id"`
	GUID      string `json:"crdb_guid"`
	Operation string `json:"operation"`
	Status    string `json:"status"`
	Worker    string `json:"worker_name"`
	Started   string `json:"started"`
	Ended     string `json:"ended"`
	Progress  struct {
		Waiting string `json:"worker"`
	} `json:"progress"`
	Errors []struct {
		Cluster string `json:"cluster_name"`
		Text    string `json:"description"`
	} `json:"errors"`
}

func (t *CRDBTask) cells() []string {
	return []string{t.ID, t.GUID, t.Operation, t.Status, cmp.Or(t.Worker, "-"), cmp.Or(t.Started, "-"), cmp.Or(t.Ended, "-")}
}

// CRDBTasksTable formats tasks as a table.
func CRDBTasksTable(all []CRDBTask) *Table {
	t := &Table{Columns: []string{"TASK-ID", "CRDB-GUID", "OPERATION", "STATUS", "WORKER-NAME", "STARTED", "ENDED"}}
	for _, one := range all {
		t.Rows = append(t.Rows, one.cells())
	}
	return t
}

// Text formats the task as crdb-cli does.
func (t *CRDBTask) Text() string {
	var b strings.Builder
	for i, name := range []string{"Task-ID", "CRDB-GUID", "Operation", "Status", "Worker-Name", "Started", "Ended"} {
		fmt.Fprintf(&b, "%s: %s\n", name, Clean(t.cells()[i]))
	}
	if t.Progress.Waiting != "" {
		fmt.Fprintf(&b, "Progress: %s\n", Clean(t.Progress.Waiting))
	}
	if err := t.failure(); err != nil {
		fmt.Fprintln(&b, err)
	}
	return b.String()
}

// failure returns the task's errors, one per line, or nil if there are none.
func (t *CRDBTask) failure() (err error) {
	for _, e := range t.Errors {
		err = errors.Join(err, errors.New(Clean("Error: "+e.Cluster+": "+e.Text)))
	}
	return err
}

// CRDBTask returns the status of a task.
func (c *Client) CRDBTask(ctx context.Context, id string) (*CRDBTask, error) {
	t := &CRDBTask{}
	return t, c.Ask(ctx, http.MethodGet, "/v1/crdb_tasks/"+url.PathEscape(id), nil, t)
}

// AwaitCRDBTask waits for a newly created task to end, and returns its errors. say receives the
// status lines that crdb-cli prints, and tell receives progress messages.
func (c *Client) AwaitCRDBTask(ctx context.Context, t *CRDBTask, say, tell Notify) error {
	was := t.Status
	moves := func(to string) {
		if to != was {
			say(Clean("  ---> Status changed: " + was + " -> " + to))
		}
		was = to
	}
	err := await(ctx, tell, func() (bool, string, error) {
		now, err := c.CRDBTask(ctx, t.ID)
		if err != nil {
			return false, "", err
		}
		if t = now; was == "queued" && t.Status != was { // scripts wait for this line, however fast the task is
			moves("started")
		}
		return t.Status == "finished" || t.Status == "failed", t.Progress.Waiting, nil
	})
	if err != nil {
		return err
	}
	if t.Status == "finished" && t.Operation == "create_crdb" {
		say(Clean("  ---> CRDB GUID Assigned: crdb:" + t.GUID))
	}
	moves(t.Status)
	return t.failure()
}
