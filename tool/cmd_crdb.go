package tool

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// crdbCall is one invocation of crdb-cli, the replacement for Redis Enterprise's tool of that name.
// It manages active-active databases (CRDBs) through the manager's REST API.
type crdbCall struct {
	*call
	ctx context.Context

	needed  []string // options that must be given
	guid    string
	noWait  bool
	parsers []func() error // Deferred parsing of values; see option.
	client  *remote.Client
}

// crdbCommand returns the setup of a crdb-cli command. define adds the options, and returns the
// function that runs once they have been checked and the manager has been found.
func crdbCommand(define func(*crdbCall) func() error) setup {
	return func(base *call) action {
		c := &crdbCall{call: base}
		run := define(c)
		return func(ctx context.Context, _ []string, _, _ io.Writer) error {
			c.ctx = ctx
			if err := c.begin(); err != nil {
				return err
			}
			return run()
		}
	}
}

// option adds an option whose value may contain a password. It hides the value from ps, and defers
// read until begin, because pflag would quote the value in its error.
func (c *crdbCall) option(name, usage string, read func(string) error) {
	c.Func(name, usage, func(typed string) error {
		value := strings.Clone(typed)
		hide([]string{typed})
		c.parsers = append(c.parsers, func() error {
			if err := read(value); err != nil {
				return misused(c.call, "--%s: %v", name, err)
			}
			return nil
		})
		return nil
	})
}

// addGUIDFlag adds the option that selects a database.
func (c *crdbCall) addGUIDFlag() {
	c.StringVar(&c.guid, "crdb-guid", "", "The database's `GUID`, as shown by \"crdb list\"")
}

// addWaitFlags adds the options of commands that start a task.
func (c *crdbCall) addWaitFlags() {
	c.BoolVar(&c.noWait, "no-wait", false, "Return once the task is accepted")
	c.Bool("wait", true, "Wait until the task has finished (the default)")
}

// begin checks the options, reads their values and finds the manager.
func (c *crdbCall) begin() (err error) {
	if c.Lookup("crdb-guid") != nil && c.guid == "" {
		return misused(c.call, "--crdb-guid is missing")
	}
	for _, name := range c.needed {
		if !c.Changed(name) {
			return misused(c.call, "--%s is missing", name)
		}
	}
	for _, read := range c.parsers {
		if err := read(); err != nil {
			return err
		}
	}
	c.client, err = managerOfEnvironment()
	return err
}

// ask sends a request to a path below /v1/crdbs, or below the database that --crdb-guid selects.
func (c *crdbCall) ask(method, below string, in, out any) error {
	if c.guid != "" {
		// "crdb create" prints the GUID with this prefix.
		below = "/" + url.PathEscape(strings.TrimPrefix(c.guid, "crdb:")) + below
	}
	return failedCRDB(c.client.Ask(c.ctx, method, "/v1/crdbs"+below, in, out))
}

func failedCRDB(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("ERROR: %w", err)
}

// task sends a request that starts a task, and waits for the task unless --no-wait is set.
func (c *crdbCall) task(method, below string, in any) error {
	t := &remote.CRDBTask{}
	if err := c.ask(method, below, in, t); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(c.out, "Task %s created\n", remote.Clean(t.ID)); err != nil || c.noWait {
		return err
	}
	return c.client.AwaitCRDBTask(c.ctx, t, func(line string) { fmt.Fprintln(c.out, line) }, func(text string) { fmt.Fprintln(c.progress, text) })
}

// crdbPlainTask defines a command whose request has no body.
func crdbPlainTask(method, below string) func(*crdbCall) func() error {
	return func(c *crdbCall) func() error {
		c.addGUIDFlag()
		c.addWaitFlags()
		return func() error { return c.task(method, below, nil) }
	}
}

func crdbCreate(c *crdbCall) func() error {
	c.addWaitFlags()
	name := c.String("name", "", "The database's `name` in all clusters")
	w := c.settings(true)
	c.instances(w)
	c.needed = []string{"name", "memory-size", "instance"}
	return func() error {
		body := w.object()
		body["name"], body["instances"] = *name, w.compressed()
		return c.task(http.MethodPost, "", body)
	}
}

func crdbUpdate(c *crdbCall) func() error {
	c.addGUIDFlag()
	c.addWaitFlags()
	force := c.Bool("force", false, "Apply all fields again, even those that have not changed")
	w := c.settings(false)
	c.credentials(w)
	return func() error {
		if w.compression != nil {
			var now remote.CRDB
			if err := c.ask(http.MethodGet, "", nil, &now); err != nil {
				return err
			}
			for _, in := range now.Instances {
				w.instances = append(w.instances, map[string]any{"id": in.ID})
			}
		}
		body := w.object()
		body["instances"] = w.compressed()
		return c.task(http.MethodPost, "/updates", map[string]any{"crdb": body, "force_update": *force})
	}
}

func crdbAdd(c *crdbCall) func() error {
	c.addGUIDFlag()
	c.addWaitFlags()
	w := &crdbRequest{}
	c.compression(w)
	c.instances(w)
	c.needed = []string{"instance"}
	return func() error {
		return c.task(http.MethodPost, "/updates", map[string]any{"add_instances": w.compressed()})
	}
}

const instanceUsage = "The instance's `number`, shown as REPL-ID by \"crdb list\""

func crdbRemove(c *crdbCall) func() error {
	c.addGUIDFlag()
	c.addWaitFlags()
	id := c.Int("instance-id", 0, instanceUsage)
	force := c.Bool("force", false, "Remove the instance without contacting it. Writes that only it has are lost, and its database remains until purge-instance")
	c.needed = []string{"instance-id"}
	return func() error {
		return c.task(http.MethodPost, "/updates", map[string]any{"remove_instances": []int{*id}, "force_remove": *force})
	}
}

func crdbPurge(c *crdbCall) func() error {
	c.addGUIDFlag()
	c.addWaitFlags()
	id := c.Int("instance-id", 0, instanceUsage)
	c.needed = []string{"instance-id"}
	return func() error {
		return c.task(http.MethodPut, "/purge", map[string]any{"instances": []int{*id}})
	}
}

func crdbList(c *crdbCall) func() error {
	return func() error {
		var all []remote.CRDB
		if err := c.ask(http.MethodGet, "", nil, &all); err != nil {
			return err
		}
		return remote.CRDBsTable(all).Write(c.out)
	}
}

func crdbGet(c *crdbCall) func() error {
	c.addGUIDFlag()
	return func() error {
		var d remote.CRDB
		if err := c.ask(http.MethodGet, "", nil, &d); err != nil {
			return err
		}
		_, err := io.WriteString(c.out, d.Text())
		return err
	}
}

func crdbHealth(c *crdbCall) func() error {
	c.addGUIDFlag()
	return func() error {
		var all json.RawMessage
		if err := c.ask(http.MethodGet, "/health_report", nil, &all); err != nil {
			return err
		}
		e := json.NewEncoder(c.out)
		e.SetIndent("", "  ")
		return e.Encode(all)
	}
}

func crdbTaskStatus(c *crdbCall) func() error {
	id := c.String("task-id", "", "The task's `ID`")
	c.Bool("verbose", false, "Accepted for compatibility; all details are always shown")
	c.Bool("no-verbose", false, "Accepted for compatibility; all details are always shown")
	c.needed = []string{"task-id"}
	return func() error {
		t, err := c.client.CRDBTask(c.ctx, *id)
		if err != nil {
			return failedCRDB(err)
		}
		_, err = io.WriteString(c.out, t.Text())
		return err
	}
}

func crdbTaskList(c *crdbCall) func() error {
	return func() error {
		var all []remote.CRDBTask
		if err := c.client.Ask(c.ctx, http.MethodGet, "/v1/crdb_tasks", nil, &all); err != nil {
			return failedCRDB(err)
		}
		return remote.CRDBTasksTable(all).Write(c.out)
	}
}
