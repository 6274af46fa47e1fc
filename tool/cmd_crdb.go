package tool

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// activeActive is what the program does under the name crdb-cli. Its options are those of Redis Enterprise's tool, so the environment says whom it asks, as
// for rladmin.
func activeActive() Command {
	const guid, wait = "--crdb-guid GUID", " [--no-wait]"
	const cluster = "--instance fqdn=HOST,username=E-MAIL,password=PASSWORD[,url=https://HOST:9443]"
	group := func(name, summary string, all ...Command) Command {
		c := family("crdb-cli "+name, summary, func() []Command { return all })
		c.Name = name
		return c
	}
	word := func(name, usage, summary string, run func(*crdbCall) error) Command {
		_, last, _ := strings.Cut(name, " ")
		return Command{Name: last, Usage: usage, Summary: summary, Run: func(ctx context.Context, args []string, out, progress io.Writer) error {
			return run(&crdbCall{FlagSet: flag.NewFlagSet("crdb-cli "+name, flag.ContinueOnError), ctx: ctx, args: args, out: out, progress: progress})
		}}
	}
	return family("crdb-cli", "Manages databases that several clusters write, in the words of Redis Enterprise's crdb-cli.", func() []Command {
		return []Command{
			group("crdb", "Creates, changes and deletes Active-Active databases.",
				word("crdb create", "--name NAME --memory-size 1gb "+cluster+" --instance ... [--port 12000] ..."+wait, "Creates a database with an instance in each cluster. This one has to be among them.", crdbCreate),
				word("crdb list", "", "Lists the databases that this cluster takes part in.", crdbList),
				word("crdb get", guid, "Shows the settings of a database.", crdbGet),
				word("crdb update", guid+" [--memory-size 2gb] [--default-db-config JSON] [--force] ..."+wait, "Changes all instances.", crdbUpdate),
				word("crdb delete", guid+wait, "Deletes all instances, with their data.", func(c *crdbCall) error { return c.plainTask(http.MethodDelete, "") }),
				word("crdb flush", guid+wait, "Deletes all keys, in all instances.", func(c *crdbCall) error { return c.plainTask(http.MethodPut, "/flush") }),
				word("crdb add-instance", guid+" "+cluster+wait, "Gives a database an instance in another cluster.", crdbAdd),
				word("crdb remove-instance", guid+" --instance-id ID [--force]"+wait, "Deletes an instance, after the others have got all its writes.", crdbRemove),
				word("crdb purge-instance", guid+" --instance-id ID"+wait, "Deletes this cluster's instance, which the others have removed by force.", crdbPurge),
				word("crdb health-report", guid, "Shows whether the instances reach each other.", crdbHealth)),
			group("task", "Shows how far changes of Active-Active databases are.",
				word("task status", "--task-id ID", "Shows one task, with its errors.", crdbTaskStatus),
				word("task list", "", "Lists the tasks that this cluster was asked for within a day.", crdbTaskList)),
		}
	})
}

// crdbCall is a command of crdb-cli with what was typed.
type crdbCall struct {
	*flag.FlagSet
	ctx           context.Context
	args          []string
	out, progress io.Writer

	guid   string
	noWait bool
	later  []func() error // read the values of options: see option
	client *remote.Client
}

// option adds one whose value is read when all are known. The errors of package flag would show it, and many have passwords. ps doesn't show it either.
func (c *crdbCall) option(name, usage string, read func(string) error) {
	c.Func(name, usage, func(typed string) error {
		value := strings.Clone(typed)
		hide([]string{typed})
		c.later = append(c.later, func() error {
			if err := read(value); err != nil {
				return misused(c.FlagSet, "--%s: %v", name, err)
			}
			return nil
		})
		return nil
	})
}

// about adds the option that names a database.
func (c *crdbCall) about() {
	c.StringVar(&c.guid, "crdb-guid", "", "`guid` of the database, as \"crdb list\" shows it")
}

// waits adds the options of commands that make a task.
func (c *crdbCall) waits() {
	c.BoolVar(&c.noWait, "no-wait", false, "returns when the task was accepted")
	c.Bool("wait", true, "returns when the task has ended, as it does anyway")
}

// begin reads the arguments, which have to have some options.
func (c *crdbCall) begin(needed ...string) (err error) {
	if err := parseFlags(c.FlagSet, c.args); err != nil {
		return err
	}
	if c.NArg() > 0 { // it may be a password: it isn't shown
		return misused(c.FlagSet, "unexpected argument behind the options: one with spaces needs quotes")
	}
	given := map[string]bool{}
	c.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if c.Lookup("crdb-guid") != nil && c.guid == "" {
		return misused(c.FlagSet, "--crdb-guid is missing")
	}
	for _, name := range needed {
		if !given[name] {
			return misused(c.FlagSet, "--%s is missing", name)
		}
	}
	for _, read := range c.later {
		if err := read(); err != nil {
			return err
		}
	}
	c.client, err = managerOfEnvironment()
	return err
}

// ask sends a request to the database that is named, or else to all of them.
func (c *crdbCall) ask(method, below string, in, out any) error {
	if c.guid != "" {
		below = "/" + url.PathEscape(strings.TrimPrefix(c.guid, "crdb:")) + below // create shows it with that
	}
	return failedCRDB(c.client.Ask(c.ctx, method, "/v1/crdbs"+below, in, out))
}

func failedCRDB(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("ERROR: %w", err)
}

// task sends a request that makes one, and follows that.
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

// plainTask is a command whose request has no body.
func (c *crdbCall) plainTask(method, below string) error {
	c.about()
	c.waits()
	if err := c.begin(); err != nil {
		return err
	}
	return c.task(method, below, nil)
}

func crdbCreate(c *crdbCall) error {
	c.waits()
	name := c.String("name", "", "`name` of the database in all clusters")
	w := c.settings(true)
	c.instances(w)
	if err := c.begin("name", "memory-size", "instance"); err != nil {
		return err
	}
	body := w.object()
	body["name"], body["instances"] = *name, w.compressed()
	return c.task(http.MethodPost, "", body)
}

func crdbUpdate(c *crdbCall) error {
	c.about()
	c.waits()
	force := c.Bool("force", false, "sets all fields again, also those that haven't changed")
	w := c.settings(false)
	c.credentials(w)
	if err := c.begin(); err != nil {
		return err
	}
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

func crdbAdd(c *crdbCall) error {
	c.about()
	c.waits()
	w := &crdbWish{}
	c.compression(w)
	c.instances(w)
	if err := c.begin("instance"); err != nil {
		return err
	}
	return c.task(http.MethodPost, "/updates", map[string]any{"add_instances": w.compressed()})
}

const instanceUsage = "`number` of the instance: REPL-ID in \"crdb list\""

func crdbRemove(c *crdbCall) error {
	c.about()
	c.waits()
	id := c.Int("instance-id", 0, instanceUsage)
	force := c.Bool("force", false, "goes on without asking it: what only it has is lost, and its database stays until purge-instance")
	if err := c.begin("instance-id"); err != nil {
		return err
	}
	return c.task(http.MethodPost, "/updates", map[string]any{"remove_instances": []int{*id}, "force_remove": *force})
}

func crdbPurge(c *crdbCall) error {
	c.about()
	c.waits()
	id := c.Int("instance-id", 0, instanceUsage)
	if err := c.begin("instance-id"); err != nil {
		return err
	}
	return c.task(http.MethodPut, "/purge", map[string]any{"instances": []int{*id}})
}

// look is a command that only reads an answer.
func (c *crdbCall) look(below string, out any) error {
	if err := c.begin(); err != nil {
		return err
	}
	return c.ask(http.MethodGet, below, nil, out)
}

func crdbList(c *crdbCall) error {
	var all []remote.CRDB
	if err := c.look("", &all); err != nil {
		return err
	}
	return remote.CRDBsTable(all).Write(c.out)
}

func crdbGet(c *crdbCall) error {
	c.about()
	var d remote.CRDB
	if err := c.look("", &d); err != nil {
		return err
	}
	_, err := io.WriteString(c.out, d.Text())
	return err
}

func crdbHealth(c *crdbCall) error {
	c.about()
	var all json.RawMessage
	if err := c.look("/health_report", &all); err != nil {
		return err
	}
	e := json.NewEncoder(c.out)
	e.SetIndent("", "  ")
	return e.Encode(all)
}

func crdbTaskStatus(c *crdbCall) error {
	id := c.String("task-id", "", "`id` of the task")
	c.Bool("verbose", false, "changes nothing: all is shown")
	c.Bool("no-verbose", false, "changes nothing: all is shown")
	if err := c.begin("task-id"); err != nil {
		return err
	}
	t, err := c.client.CRDBTask(c.ctx, *id)
	if err != nil {
		return failedCRDB(err)
	}
	_, err = io.WriteString(c.out, t.Text())
	return err
}

func crdbTaskList(c *crdbCall) error {
	if err := c.begin(); err != nil {
		return err
	}
	var all []remote.CRDBTask
	if err := c.client.Ask(c.ctx, http.MethodGet, "/v1/crdb_tasks", nil, &all); err != nil {
		return failedCRDB(err)
	}
	return remote.CRDBTasksTable(all).Write(c.out)
}
