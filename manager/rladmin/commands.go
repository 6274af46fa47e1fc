package rladmin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// This file has the commands of rladmin, which imitates Redis Enterprise's tool of that name so
// that existing scripts work. The handlers call the manager's REST API. Each entry of the table has
// the command's words, its keyword arguments, its help text and its handler.

var (
	one    = func(name string, of ...string) key { return key{name, 1, of} }
	list   = func(name string, of ...string) key { return key{name, many, of} }
	extras = []string{"all", "nodestats", "rack_id", "redis_version"}
	filter = []key{one("node"), one("db"), list("sort"), list("extra", extras...), {name: "issues_only"}}
	place  = []key{one("addr"), list("external_addr"), one("rack_id")}
	login  = []key{one("username"), one("password")}
)

// commands lists all rladmin commands, in the order in which help shows them.
var commands []*command

func init() { // avoids an initialization cycle: help refers to commands
	commands = []*command{
		{"status", filter, "Show the status of machines, databases, endpoints and shards.", status},
		{"status nodes|databases|endpoints|shards", filter, "Show only one of these tables.", status},
		{"cluster create", slices.Concat([]key{one("name")}, login, place), "Create a cluster with this machine as its first member.", createCluster},
		{"cluster join", slices.Concat([]key{list("nodes")}, login, place), "Add this machine to an existing cluster.", joinCluster},
		{"cluster recover", []key{{name: "yes"}}, "Show a plan to recover from the permanent loss of machines. With yes, carry it out.", recoverCluster},
		{"cluster reset_password <email>", nil, "Prompt for a new password for an administrator.", resetPassword},
		{"cluster master", nil, "Show which machine is the managers' leader.", master},
		{"info cluster", nil, "Show the cluster's settings.", info("/v1/cluster")},
		{"info db", nil, "Show the settings of all databases.", info("/v1/bdbs")},
		{"info db <id>", nil, "Show the settings of one database.", infoDatabase},
		{"info node", nil, "Show details of all machines.", info("/v1/nodes")},
		{"info node <id>", nil, "Show details of one machine.", infoNode},
		{"tune db <id> <field> <value>", nil, "Change a database setting. The command info db lists the field names.", tuneDatabase},
		{"tune cluster replace_after <seconds>", nil, "Set how long a machine may be down before others take over its replicas. 0 means never.", tuneCluster("replace_after")},
		{"tune cluster login_lockout_threshold <number>", nil, "Set the number of wrong passwords after which a user name is locked. 0 disables lockout.", tuneCluster("login_lockout_threshold")},
		{"tune cluster login_lockout_counter_reset_after <seconds>", nil, "Set how long wrong passwords count toward the lockout threshold.", tuneCluster("login_lockout_counter_reset_after")},
		{"tune cluster login_lockout_duration <seconds>", nil, "Set how long a lockout lasts. With 0, it lasts until you run quorate manager unlock.", tuneCluster("login_lockout_duration")},
		{"tune cluster <field> <value>", nil, "Change any other cluster setting. The command info cluster lists the field names.", configureCluster("Finished successfully")},
		{"cluster config <field> <value>", nil, "Change a cluster setting, for example: cluster config password_complexity enabled", configureCluster("Cluster configured successfully")},
		{"placement db <id> dense|sparse", nil, "Place a database's primaries on few machines (dense) or spread them out (sparse).", placeDatabase},
		{"node <id> maintenance_mode on|off", nil, "Temporarily move databases off a machine (on), or allow them there again (off).", maintain},
		{"node <id> remove", nil, "Remove a machine from the cluster.", remove},
		{"failover", []key{one("db"), list("shard"), {name: "immediate"}}, "Make another replica the primary of each given shard.", failover},
		{"migrate", []key{list("shard"), one("node"), one("db"), {name: "all_shards"}, {name: "all_master_shards"}, one("target_node")}, "Move shards to another machine.", migrate},
		{"recover", []key{one("db"), {name: "all"}, {name: "list"}}, "Not needed: cluster recover also recovers the databases.",
			refuse("databases are recovered together with the cluster: run cluster recover")},
		{"log", []key{one("last")}, "Show the event log, with the user who requested each change. last limits the number of events.", events},
		{"help", nil, "Show this help. Add a command, as in help node, to see only its help.", help},
		{"?", nil, "", help},
	}
}

// refuse returns the handler of an unsupported command, which fails with the given reason.
func refuse(why string) func(*call) error { return func(*call) error { return errors.New(why) } }

func help(c *call) error {
	c.say("%s", Help())
	return nil
}

// Help explains all commands.
func Help() string {
	return helpOn(nil) + "exit\n    Leave the interactive prompt. You can also press Ctrl-D.\n"
}

// helpOn explains the commands that begin with the given words.
func helpOn(words []string) string {
	var text strings.Builder
	for _, one := range commands {
		if one.help != "" && matchesPrefix(strings.Fields(one.form), words) {
			fmt.Fprintf(&text, "%s\n    %s\n", one.usage(), one.help)
		}
	}
	return text.String()
}

func status(c *call) (err error) {
	f := remote.Filter{Section: strings.Join(c.words, ""), Sort: c.values["sort"], Extra: c.values["extra"], Issues: c.has("issues_only")}
	if c.has("node") {
		if f.Node, err = nodeID(c.value("node")); err != nil {
			return err
		}
	}
	if c.has("db") {
		d, err := c.Client.Find(c, c.value("db"))
		if err != nil {
			return err
		}
		f.Database = d.ID
	}
	if len(f.Sort) > 0 && f.Section == "" {
		return errors.New("sort requires a single table, as in: status databases sort NAME")
	}
	v, err := c.Client.Look(c)
	if err != nil {
		return err
	}
	return v.Write(c.Out, f)
}

// nodeID parses a machine ID: 1, node:1 or *node:1, as the status table marks the local machine.
func nodeID(text string) (int, error) {
	id, err := strconv.Atoi(strings.TrimPrefix(strings.TrimPrefix(text, "*"), "node:"))
	if err != nil || id < 1 {
		return 0, fmt.Errorf("invalid node ID %q: expected a number, such as 1", remote.Clean(text))
	}
	return id, nil
}

func quiet(string) {}

// membership returns the arguments of "cluster create" or "cluster join".
func (c *call) membership() remote.Membership {
	return remote.Membership{Name: c.value("name"), Nodes: c.values["nodes"], User: c.value("username"), Password: c.value("password"),
		Address: c.value("addr"), External: c.values["external_addr"], Zone: c.value("rack_id")}
}

// needs returns an error if keywords are missing.
func (c *call) needs(names ...string) error {
	for _, name := range names {
		if !c.has(name) {
			return fmt.Errorf("%s is missing: %s <%[1]s>", name, name)
		}
	}
	return nil
}

// step prints what, calls run, and then prints "ok" or "failed".
func (c *call) step(what string, run func() error) error {
	c.say("%s... ", what)
	if err := run(); err != nil {
		c.say("failed\n")
		return err
	}
	c.say("ok\n")
	return nil
}

func createCluster(c *call) error {
	if err := c.needs("name", "username", "password"); err != nil {
		return err
	}
	return c.step("Creating a new cluster", func() error { return c.Client.Create(c, c.membership(), quiet) })
}

func joinCluster(c *call) error {
	if err := c.needs("nodes", "username", "password"); err != nil {
		return err
	}
	if err := c.step("Joining cluster", func() error { return c.Client.Join(c, c.membership(), quiet) }); err != nil {
		return err
	}
	if v, err := c.Client.Look(c); err == nil && v.ZoneWarning() != "" {
		c.say("%s\n", v.ZoneWarning())
	}
	return nil
}

func recoverCluster(c *call) error {
	r, err := c.Client.PlanRecovery(c)
	if err != nil {
		return err
	}
	c.say("%s\n", r.Describe())
	if r.Needed && !c.has("yes") {
		c.say("Nothing was changed. To carry out this plan, run: cluster recover yes\n")
	}
	if !r.Needed || !c.has("yes") {
		return nil
	}
	return c.step("Recovering the cluster", func() error { return c.Client.Recover(c, true, quiet) })
}

func master(c *call) error {
	v, err := c.Client.Look(c)
	if err != nil {
		return err
	}
	for _, id := range v.NodeIDs() {
		if v.Nodes[id].Role == "master" {
			c.say("Node %d is the cluster master node\n", id)
			return nil
		}
	}
	return errors.New("the cluster has no master node: run status nodes to see which nodes are up")
}

// info returns a handler that prints the fields of the object, or list of objects, at an API path.
func info(path string) func(*call) error {
	return func(c *call) error {
		var raw json.RawMessage
		if err := c.Client.Ask(c, http.MethodGet, path, nil, &raw); err != nil {
			return err
		}
		var all []map[string]json.RawMessage
		if json.Unmarshal(raw, &all) != nil {
			all = make([]map[string]json.RawMessage, 1)
			if err := json.Unmarshal(raw, &all[0]); err != nil {
				return err
			}
		}
		for _, fields := range all {
			title := "cluster"
			if id := fields["uid"]; id != nil {
				title = map[bool]string{true: "node", false: "db"}[strings.Contains(path, "nodes")] + ":" + string(id)
			}
			c.say("%s:\n", title)
			for _, name := range slices.Sorted(maps.Keys(fields)) {
				var text string
				if json.Unmarshal(fields[name], &text) != nil {
					var b bytes.Buffer
					if err := json.Compact(&b, fields[name]); err != nil {
						return err
					}
					text = b.String()
				}
				c.say("    %s: %s\n", name, remote.Clean(text))
			}
		}
		return nil
	}
}

func infoNode(c *call) error {
	id, err := nodeID(c.words[0])
	if err != nil {
		return err
	}
	return info(fmt.Sprintf("/v1/nodes/%d", id))(c)
}

func infoDatabase(c *call) error {
	d, err := c.Client.Find(c, c.words[0])
	if err != nil {
		return err
	}
	return info(fmt.Sprintf("/v1/bdbs/%d", d.ID))(c)
}

// switches lists the boolean API fields for which "tune db" accepts enabled and disabled.
var switches = []string{"replication", "sharding", "rack_aware", "oss_cluster", "default_user", "slave_ha"}

func tuneDatabase(c *call) error {
	name, text := c.words[1], c.words[2]
	if i := slices.Index([]string{"disabled", "enabled"}, text); i >= 0 && slices.Contains(switches, name) {
		text = strconv.FormatBool(i == 1)
	}
	return c.change(c.words[0], map[string]any{name: remote.Value(name, text)})
}

func placeDatabase(c *call) error {
	return c.change(c.words[0], map[string]any{"shards_placement": c.words[1]})
}

func (c *call) change(which string, fields map[string]any) error {
	d, err := c.Client.Find(c, which)
	if err != nil {
		return err
	}
	if d, err = c.Client.ChangeDatabase(c, d.ID, fields, true, quiet); err != nil {
		return err
	}
	for _, notice := range d.Notices {
		c.say("%s\n", remote.Clean(notice))
	}
	c.say("Finished successfully\n")
	return nil
}

func tuneCluster(field string) func(*call) error {
	return func(c *call) error {
		n, err := strconv.Atoi(c.words[0])
		if err != nil {
			return fmt.Errorf("invalid value %q: expected a number", remote.Clean(c.words[0]))
		}
		if err := c.Client.Ask(c, http.MethodPut, "/v1/cluster", map[string]int{field: n}, nil); err != nil {
			return err
		}
		c.say("Finished successfully\n")
		return nil
	}
}

// configureCluster returns a handler that sets any cluster field and then prints done. It converts
// enabled and disabled to booleans.
func configureCluster(done string) func(*call) error {
	return func(c *call) error {
		name, text := c.words[0], c.words[1]
		if i := slices.Index([]string{"disabled", "enabled"}, text); i >= 0 {
			text = strconv.FormatBool(i == 1)
		}
		if err := c.Client.Ask(c, http.MethodPut, "/v1/cluster", map[string]any{name: remote.Value(name, text)}, nil); err != nil {
			return err
		}
		c.say("%s\n", done)
		return nil
	}
}

// performing returns a callback that prints the progress of an action on a machine.
func (c *call) performing(action string, id int) func(int, string) {
	last := -1
	return func(percent int, _ string) {
		if percent != last {
			c.say("Performing %s action on node:%d: %d%%\n", action, id, percent)
		}
		last = percent
	}
}

func maintain(c *call) error {
	id, err := nodeID(c.words[0])
	if err != nil {
		return err
	}
	action := "maintenance_" + c.words[1]
	stays, err := c.Client.Maintain(c, id, c.words[1] == "on", true, c.performing(action, id))
	if err != nil {
		return err
	}
	if stays != "" {
		c.say("%s\n", stays)
	}
	c.say("OK\n")
	return nil
}

func remove(c *call) error {
	id, err := nodeID(c.words[0])
	if err != nil {
		return err
	}
	if err := c.Client.Remove(c, id, true, c.performing("remove", id)); err != nil {
		return err
	}
	c.say("OK\n")
	return nil
}
