package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/regions/roster"
)

// Database is what is known of one.
type Database struct {
	ID   int
	Name string
	// Settled: it is as it is wanted. Else Status is how far that is, in a word, Progress in percent, and Reason is what is in the way, if anything is.
	Settled  bool
	Status   string
	Progress int
	Reason   string

	Used, Limit int64 // bytes of data. Limit 0: there is none
	Full        bool  // a server refuses writes, also if there is a little less data
	Cache       bool  // a full one deletes keys, and takes writes
	Replicated  bool  // it is to survive the loss of a machine
	Open        bool  // it needs no password
	Unserved    bool  // clients aren't served
	Shards      []Shard
	// CertificateEnds is when the one ends that clients see; zero: the cluster takes care of it.
	CertificateEnds time.Time
	// BusyWith is what is being done with it for the longest time, since BusySince; zero: nothing.
	BusyWith  string
	BusySince time.Time
	// Now is how it was when it was last measured; nil: it never was.
	Now    *figures.Database
	Backup Backup
	// ArchiveError is a server's reason for the status err of the log archive, or "".
	ArchiveError string
	// RestoreTest is the outcome of the tests that its backups can be restored.
	RestoreTest plan.TestHealth
	// Loss is what its last recovery has cost, in words that follow its name, and LossAt when; "": there was none.
	Loss   string
	LossAt time.Time
	// Regions is how these are; nil: it has none, or doesn't say it.
	Regions *roster.Status
	// UsersProblem explains why some users cannot connect, in words that follow the name, or is "".
	UsersProblem string
}

// Backup is how the backups of a database are that are made by themselves.
type Backup struct {
	Age    time.Duration // of the last good one, or for how long there should have been one
	Late   time.Duration // by how much the next good one is late; 0: it isn't
	Reason string        // why the last attempt has failed; "": it hasn't
}

// Shard is a part of a database's data.
type Shard struct {
	Copies []Copy
}

// Copy is a shard's data on a machine.
type Copy struct {
	Machine int
	Up      bool
	Lacks   bool // it doesn't have all data yet
	Primary bool
}

// stopsWithout reports whether clients of a database that is served would not be any more if a machine failed: a majority of each shard's copies
// has to go on.
func (d *Database) stopsWithout(machine int) bool {
	for _, s := range d.Shards {
		there := 0
		for _, c := range s.Copies {
			if c.Up && !c.Lacks && c.Machine != machine {
				there++
			}
		}
		if 2*there <= len(s.Copies) {
			return slices.ContainsFunc(d.Shards, func(s Shard) bool { return s.on(machine) })
		}
	}
	return false
}

func (s *Shard) on(machine int) bool {
	return slices.ContainsFunc(s.Copies, func(c Copy) bool { return c.Machine == machine && c.Up })
}

// Without returns which databases stop if a machine fails, and which only pause, until another machine has taken over.
func (c *Cluster) Without(machine int) (stop, pause []int) {
	for i := range c.Databases {
		d := &c.Databases[i]
		if d.Unserved {
			continue
		}
		if d.stopsWithout(machine) {
			stop = append(stop, d.ID)
		} else if slices.ContainsFunc(d.Shards, func(s Shard) bool {
			return slices.ContainsFunc(s.Copies, func(c Copy) bool { return c.Machine == machine && c.Primary })
		}) {
			pause = append(pause, d.ID)
		}
	}
	return stop, pause
}

const (
	// nearlyFull is which part of its memory a database has used when status says it though nobody wants to be told, in percent.
	nearlyFull = 95
	// endsSoon is how long before a certificate ends that is said.
	endsSoon = 30 * 24 * time.Hour
	// lossShown is for how long a recovery's cost is said. Later the log still has it.
	lossShown = 7 * 24 * time.Hour
)

func (c *Cluster) databases() (all []Finding) {
	var open, unlimited []string
	for i := range c.Databases {
		d := &c.Databases[i]
		all = append(all, c.database(d)...)
		if d.Open {
			open = append(open, d.Name)
		}
		if d.Limit == 0 {
			unlimited = append(unlimited, d.Name)
		}
	}
	all = append(all, c.atRisk()...)
	if len(open) > 0 {
		all = append(all, Finding{Level: Info, Type: "open_to_all", Text: fmt.Sprintf("No password is required to use %s.", list(open, "or")),
			Action: fmt.Sprintf("quorate manager database change %s --client-password", open[0])})
	}
	if len(unlimited) > 0 {
		all = append(all, Finding{Level: Info, Type: "no_memory_limit", Text: fmt.Sprintf("No memory limit is set for %s, so a machine can run out of memory.", list(unlimited, "or")),
			Action: fmt.Sprintf("quorate manager database change %s --memory 1gb", unlimited[0])})
	}
	return all
}

// database returns what is to be said of one alone.
func (c *Cluster) database(d *Database) (all []Finding) {
	add := func(level Level, kind, action, format string, args ...any) *Finding {
		all = append(all, Finding{Level: level, Type: kind, Database: d.ID, Action: action, Text: d.Name + " " + fmt.Sprintf(format, args...)})
		return &all[len(all)-1]
	}
	if d.Unserved {
		action := ""
		if away := c.awayWith(d); len(away) > 0 {
			action = "Restart " + machinesNamed(away, "or") + "."
		}
		f := add(Error, "not_served", action, "is unavailable.")
		if !c.plannedWith(d) {
			f.Alerts = c.raises(events.DatabaseUnserved, d.ID, 0)
		}
	}
	used := percent(d.Used, d.Limit)
	if nearly := c.raises(events.DatabaseNearlyFull, d.ID, used); !d.Cache && (nearly != nil || used >= nearlyFull || d.Full) {
		level, when := Warning, fmt.Sprintf("will reject writes at %s", bytesize.Text(d.Limit))
		if d.Used >= d.Limit || d.Full {
			level, when = Error, "is rejecting writes: its memory limit is "+bytesize.Text(d.Limit)
			nearly = append(nearly, c.raises(events.DatabaseFull, d.ID, 0)...)
		}
		f := add(level, "full", "quorate manager database change "+d.Name+" --memory", "holds %s of data and %s.", bytesize.Text(d.Used), when)
		f.Alerts = nearly
	}
	if d.Reason != "" && !d.Unserved {
		far := ""
		if d.Progress > 0 && d.Progress < 100 {
			far = fmt.Sprintf(", %d%% done", d.Progress)
		}
		add(Info, "changing", "", "is %s%s: %s", d.Status, far, strings.TrimSuffix(d.Reason, "."))
		all[len(all)-1].Text += "."
	}
	if d.UsersProblem != "" {
		add(Warning, "users_rejected", "Remove the rule from the ACL, or run: quorate manager database upgrade "+d.Name, "%s.", d.UsersProblem)
	}
	if d.Loss != "" && c.Now.Sub(d.LossAt) < lossShown {
		add(Info, "recovered", "", "%s.", strings.TrimSuffix(d.Loss, "."))
	}
	if ends := d.CertificateEnds; !ends.IsZero() && (ends.Sub(c.Now) < endsSoon || c.raises(events.DatabaseCertificate, d.ID, ends.Sub(c.Now).Hours()/24) != nil) {
		level, verb := Warning, "expires"
		if ends.Before(c.Now) {
			level, verb = Error, "expired"
		}
		all = append(all, Finding{Level: level, Type: "certificate_ends", Database: d.ID, Alerts: c.raises(events.DatabaseCertificate, d.ID, ends.Sub(c.Now).Hours()/24), Text: fmt.Sprintf("The TLS certificate of %s %s on %s.", d.Name, verb,
			ends.UTC().Format(time.DateOnly)), Action: fmt.Sprintf("quorate manager database change %s --tls-cert-file FILE --tls-key-file FILE", d.Name)})
	}
	return all
}

// awayWith returns the machines that are gone and have a copy of a database.
func (c *Cluster) awayWith(d *Database) (ids []int) {
	for _, m := range c.Machines {
		if m.gone() && slices.ContainsFunc(d.Shards, func(s Shard) bool {
			return slices.ContainsFunc(s.Copies, func(c Copy) bool { return c.Machine == m.ID })
		}) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// plannedWith reports whether a database waits for a machine that is being started again as planned.
func (c *Cluster) plannedWith(d *Database) bool {
	return slices.ContainsFunc(c.awayWith(d), func(id int) bool {
		return slices.ContainsFunc(c.Machines, func(m Machine) bool { return m.ID == id && m.Planned })
	})
}

// copying reports whether a copy lacks data.
func (c *Cluster) copying() bool {
	return slices.ContainsFunc(c.Databases, func(d Database) bool {
		return slices.ContainsFunc(d.Shards, func(s Shard) bool { return slices.ContainsFunc(s.Copies, func(c Copy) bool { return c.Up && c.Lacks }) })
	})
}

// atRisk says which machine's failure would stop databases that are meant to survive one. Machines with the same to lose are one sentence.
func (c *Cluster) atRisk() (all []Finding) {
	machines, names := map[string][]int{}, []string{}
	for _, m := range c.Machines {
		var stop []string
		stops, _ := c.Without(m.ID)
		for _, d := range c.Databases {
			if d.Replicated && d.Status != "pending" && slices.Contains(stops, d.ID) {
				stop = append(stop, d.Name)
			}
		}
		if len(stop) == 0 {
			continue
		}
		text := list(stop, "and")
		if machines[text] == nil {
			names = append(names, text)
		}
		machines[text] = append(machines[text], m.ID)
	}
	for _, text := range names {
		verb := "becomes"
		if strings.Contains(text, " ") {
			verb = "become"
		}
		f := Finding{Level: Warning, Type: "one_loss_stops", Text: fmt.Sprintf("If %s fails, %s %s unavailable.", machinesNamed(machines[text], "or"), text, verb)}
		var gone []int
		for _, m := range c.Machines {
			if m.gone() {
				gone = append(gone, m.ID)
			}
		}
		switch {
		case len(gone) > 0:
			f.Action = "Restart " + machinesNamed(gone, "and") + "."
		case len(c.Machines) < 3:
			f.Action = "On a third machine, run: quorate manager join ADDRESS"
		case c.copying():
			f.Action = "Wait for the replica to finish syncing."
		}
		all = append(all, f)
	}
	return all
}
