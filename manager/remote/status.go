package remote

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/bytesize"
)

// This file prints the output of "quorate manager status" and "rladmin status" from a View, which
// holds the API's responses. The tables are built with Redis Enterprise's columns and terms, which
// existing scripts parse: a node is a machine, and a shard is one replica.

// Sections lists the tables of the status output, in order.
var Sections = []string{"nodes", "databases", "endpoints", "shards"}

// Filter selects and formats the status output.
type Filter struct {
	Section  string   // one of Sections, or "" for all
	Node     int      // if not 0, only rows for this machine
	Database int      // if not 0, only rows for this database
	Sort     []string // columns
	Extra    []string // more columns: all, nodestats, rack_id, redis_version
	Issues   bool     // only rows with a problem
	// Ours selects the format of "quorate manager" instead of rladmin's: Quorate's terms
	// (terms.go), usage columns, and endpoints as addresses instead of names that need the
	// cluster's DNS.
	Ours bool
}

func (f *Filter) has(extra string) bool {
	return slices.Contains(f.Extra, extra) || slices.Contains(f.Extra, "all")
}

// Write prints the status tables.
func (v *View) Write(w io.Writer, f Filter) error {
	if slices.Contains(f.Extra, "all") && f.Section == "" {
		if err := v.writeCluster(w); err != nil {
			return err
		}
	}
	for i, section := range Sections {
		if f.Section != "" && f.Section != section {
			continue
		}
		t := map[string]func(*Filter) *Table{"nodes": v.nodes, "databases": v.databases, "endpoints": v.endpoints, "shards": v.shards}[section](&f)
		if err := t.Sort(f.Sort...); err != nil {
			return err
		}
		if f.Ours {
			t.translate()
		}
		if f.Section == "" && i > 0 {
			if _, err := fmt.Fprintln(w); err != nil {
				return err
			}
		}
		if err := t.Write(w); err != nil {
			return err
		}
	}
	return nil
}

func (v *View) writeCluster(w io.Writer) error {
	master, health := "none", "OK"
	for _, id := range v.NodeIDs() {
		if n := v.Nodes[id]; n.Role == "master" {
			master = fmt.Sprintf("%d (%s)", id, Clean(n.Where()))
		}
		if v.Nodes[id].state() != "OK" {
			health = "DEGRADED"
		}
	}
	_, err := fmt.Fprintf(w, "CLUSTER:\n%s. Cluster master: %s\nCluster health: %s\n\n", health, master, health)
	return err
}

// state returns a machine's STATUS column. Scripts check whether it starts with OK.
func (n *Node) state() string {
	switch {
	case n.Status != "active":
		return fmt.Sprintf("DOWN, last seen %ds ago", n.LastSeen)
	case n.Leaving:
		return "LEAVING"
	case len(n.Problems) > 0:
		return "FAILED " + strings.Join(n.Problems, "; ")
	case n.Syncing:
		return "SYNCING"
	}
	return "OK"
}

func (v *View) nodes(f *Filter) *Table {
	t := &Table{Title: "CLUSTER NODES", Columns: []string{"NODE:ID", "ROLE", "ADDRESS", "EXTERNAL_ADDRESS", "HOSTNAME"}}
	if f.has("nodestats") {
		t.Columns = append(t.Columns, "MASTERS", "SLAVES", "OVERBOOKING_DEPTH")
	}
	t.Columns = append(t.Columns, "SHARDS", "CORES", "FREE_RAM", "PROVISIONAL_RAM", "VERSION")
	if f.has("rack_id") {
		t.Columns = append(t.Columns, "RACK-ID")
	}
	t.Columns = append(t.Columns, "STATUS")
	for _, id := range v.NodeIDs() {
		n := v.Nodes[id]
		state := n.state()
		if f.Node != 0 && f.Node != id || f.Database != 0 && !v.has(id, f.Database) || f.Issues && state == "OK" {
			continue
		}
		name := fmt.Sprintf("node:%d", id)
		if id == v.Here {
			name = "*" + name
		}
		row := []string{name, n.Role, n.Where(), strings.Join(n.External, ","), n.Host}
		if f.has("nodestats") {
			row = append(row, strconv.Itoa(len(n.Masters)), strconv.Itoa(len(n.Slaves)), bytesize.Text(n.Overbooking))
		}
		free, promisable, version, most := "-", "-", "-", n.Most
		if n.Free != nil {
			free, promisable, version = bytesize.Text(*n.Free), bytesize.Text(n.Promisable), n.Version
		}
		if n.Maintenance {
			most = 0
		}
		row = append(row, fmt.Sprintf("%d/%d", len(n.Masters)+len(n.Slaves), most), strconv.Itoa(n.Cores), free+"/"+bytesize.Text(n.Memory),
			promisable+"/"+bytesize.Text(n.Promised), version)
		if f.has("rack_id") {
			row = append(row, n.Zone)
		}
		t.Rows = append(t.Rows, append(row, state))
	}
	return t
}

// has reports whether a database has a shard on a machine.
func (v *View) has(node, database int) bool {
	return slices.ContainsFunc(v.Shards, func(s *Shard) bool { return s.Database == database && s.Node == strconv.Itoa(node) })
}

func (v *View) databases(f *Filter) *Table {
	t := &Table{Title: "DATABASES", Columns: []string{"DB:ID", "NAME", "TYPE", "STATUS", "SHARDS", "PLACEMENT", "REPLICATION", "PERSISTENCE", "ENDPOINT"}}
	if f.has("redis_version") {
		t.Columns = append(t.Columns, "REDIS_VERSION")
	}
	if f.Ours { // Redis Enterprise's table lacks these columns
		t.Columns = append(t.Columns, "MEMORY", "CLIENTS", "COMMANDS/S")
	}
	for _, d := range v.Databases {
		served := !d.unavailable() && len(v.blockingMachines(d)) == 0
		if f.Database != 0 && f.Database != d.ID || f.Node != 0 && !v.has(f.Node, d.ID) || f.Issues && d.Status == "active" && d.Reason == "" && served {
			continue
		}
		replication := "disabled"
		if d.Replication {
			replication = "enabled"
		}
		status := d.Status
		if status == "active" && !served {
			status = "not-served"
		}
		row := []string{fmt.Sprintf("db:%d", d.ID), d.Name, d.Type, status, strconv.Itoa(d.Shards), d.Placement, replication, d.Persistence, v.endpoint(d, f)}
		if f.has("redis_version") {
			row = append(row, d.Version)
		}
		if f.Ours {
			limit := "unlimited"
			if d.Limit > 0 {
				limit = bytesize.Text(d.Limit)
			}
			used := "-" // unknown without a primary
			if slices.ContainsFunc(v.Shards, func(s *Shard) bool { return s.Database == d.ID && s.Role == "master" }) {
				used = bytesize.Text(v.used(d))
			}
			row = append(row, used+"/"+limit)
			if now := v.Traffic[strconv.Itoa(d.ID)]; now != nil {
				row = append(row, fmt.Sprintf("%.0f", now.Clients), fmt.Sprintf("%.0f", now.Commands))
			} else {
				row = append(row, "-", "-")
			}
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// used returns how many bytes of data a database has.
func (v *View) used(d *Database) (bytes int64) {
	for _, s := range v.Shards {
		if s.Database == d.ID && s.Role == "master" {
			bytes += s.Memory
		}
	}
	return bytes
}

// endpoint returns the address for a database's clients: its DNS name or, with f.Ours, the address
// of a machine, preferably one that is up.
func (v *View) endpoint(d *Database, f *Filter) string {
	if !f.Ours && len(d.Endpoints) > 0 {
		return fmt.Sprintf("%s:%d", d.Endpoints[0].Name, d.Endpoints[0].Port)
	}
	for _, up := range []bool{true, false} {
		for _, e := range d.Endpoints {
			for _, address := range e.Addresses {
				if n := v.Nodes[v.at(address, e.Offset)]; !up || n != nil && n.Status == "active" {
					return net.JoinHostPort(address, strconv.Itoa(e.Port))
				}
			}
		}
	}
	return "-"
}

func (v *View) endpoints(f *Filter) *Table {
	t := &Table{Title: "ENDPOINTS", Columns: []string{"DB:ID", "NAME", "ID", "NODE", "ROLE", "SSL"}}
	for _, d := range v.Databases {
		ssl := "No"
		if d.TLS == "enabled" {
			ssl = "Yes"
		}
		for _, e := range d.Endpoints {
			for _, address := range e.Addresses {
				id := v.at(address, e.Offset)
				n := v.Nodes[id]
				if f.Database != 0 && f.Database != d.ID || f.Node != 0 && f.Node != id || f.Issues && n != nil && n.Status == "active" {
					continue
				}
				t.Rows = append(t.Rows, []string{fmt.Sprintf("db:%d", d.ID), d.Name, "endpoint:" + e.ID, fmt.Sprintf("node:%d", id), e.Policy, ssl})
			}
		}
	}
	return t
}

// first returns the first slot of a shard.
func (s *Shard) first() int {
	text, _, _ := strings.Cut(s.Slots, "-")
	n, _ := strconv.Atoi(text)
	return n
}

func (v *View) shards(f *Filter) *Table {
	t := &Table{Title: "SHARDS", Columns: []string{"DB:ID", "NAME", "ID", "NODE", "ROLE", "SLOTS", "USED_MEMORY", "STATUS"}}
	all := slices.Clone(v.Shards)
	slices.SortStableFunc(all, func(a, b *Shard) int { // the primary before its replicas
		return cmp.Or(a.Database-b.Database, a.first()-b.first(), strings.Compare(a.Role, b.Role))
	})
	for _, s := range all {
		d := v.database(s.Database)
		state := strings.ToUpper(s.Detail)
		if d == nil || f.Database != 0 && f.Database != s.Database || f.Node != 0 && strconv.Itoa(f.Node) != s.Node || f.Issues && state == "OK" {
			continue
		}
		t.Rows = append(t.Rows, []string{fmt.Sprintf("db:%d", s.Database), d.Name, "redis:" + s.ID, "node:" + s.Node, s.Role, s.Slots, bytesize.Text(s.Memory), state})
	}
	return t
}

// Sentences formats each finding, followed by its recommended action.
func (h *Health) Sentences() (all []string) {
	for _, f := range h.Findings {
		text := Clean(f.Text)
		if strings.HasPrefix(f.Action, "quorate ") {
			text = strings.TrimSuffix(text, ".") + ":"
		}
		if f.Action != "" {
			text += " " + Clean(f.Action)
		}
		all = append(all, text)
	}
	return all
}

func (d *Database) unavailable() bool { return d.Available != nil && !*d.Available }

// blockingMachines returns the machines that are down and hold a replica of a shard without a
// primary. It returns nil if the database is available.
func (v *View) blockingMachines(d *Database) (down []string) {
	if d.Available != nil && *d.Available {
		return nil
	}
	led := map[string]bool{} // whether a slot range has a primary
	for _, s := range v.Shards {
		if s.Database == d.ID {
			led[s.Slots] = led[s.Slots] || s.Role == "master"
		}
	}
	for _, s := range v.Shards {
		id, _ := strconv.Atoi(s.Node)
		if n := v.Nodes[id]; s.Database == d.ID && !led[s.Slots] && n != nil && n.Status != "active" && !slices.Contains(down, s.Node) {
			down = append(down, s.Node)
		}
	}
	return down
}

// Describe returns the database's status, a command to connect to it, its durability guarantee and
// any notices.
func (d *Database) Describe() string {
	text := fmt.Sprintf("%s is %s", d.Name, d.Status)
	for _, e := range d.Endpoints {
		if len(e.Addresses) > 0 {
			text += fmt.Sprintf(": redis-cli -h %s -p %d", e.Addresses[0], e.Port)
			if d.TLS == "enabled" {
				text += " --tls --cacert FILE"
			}
			break // one endpoint is enough
		}
	}
	text = Clean(text) + "\n" + Clean(d.Durability)
	for _, notice := range d.Notices {
		text += "\n" + Clean(notice)
	}
	return text
}
