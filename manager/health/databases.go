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

// This file finds the problems of databases, such as being unavailable, full, or one machine
// failure away from an outage. Each becomes a Finding: a sentence and a remedy, which the console
// and "quorate manager status" show. c.raises attaches an alert to it, if that alert is enabled and
// its threshold is reached.

// Database is the observed status of a database.
type Database struct {
	ID   int
	Name string
	// Settled means that the database has reached its desired state. Otherwise, Status names the
	// phase, Progress is a percentage, and Reason describes any obstacle.
	Settled  bool
	Status   string
	Progress int
	Reason   string

	Used, Limit int64 // bytes of data; a Limit of 0 means unlimited
	Full        bool  // a server rejects writes, even if Used is slightly below Limit
	Cache       bool  // when full, it evicts keys instead of rejecting writes
	Replicated  bool  // it should survive the loss of a machine
	Open        bool  // it needs no password
	Unserved    bool  // it is unavailable
	Shards      []Shard
	// CertificateEnds is when its custom TLS certificate expires, or zero if the cluster manages
	// the certificate.
	CertificateEnds time.Time
	// BusyWith is its longest-running action, which started at BusySince. Both are zero if there is
	// none.
	BusyWith  string
	BusySince time.Time
	// Now holds its latest metrics, or nil if there are none.
	Now    *figures.Database
	Backup Backup
	// ArchiveError is a server's reason for the status err of the log archive, or "".
	ArchiveError string
	// RestoreTest is the outcome of the tests that its backups can be restored.
	RestoreTest plan.TestHealth
	// Loss describes the data loss of its last recovery, at LossAt, as a phrase that follows the
	// name. It is empty if there was no recovery.
	Loss   string
	LossAt time.Time
	// Regions is the status of its regions, or nil if it has none or has not reported them.
	Regions *roster.Status
	// UsersProblem explains why some users cannot connect, in words that follow the name, or is "".
	UsersProblem string
}

// Backup is the status of a database's scheduled backups.
type Backup struct {
	Age    time.Duration // since the last successful backup, or since backups were enabled
	Late   time.Duration // how long the next backup is overdue, or 0
	Reason string        // why the last attempt failed, or ""
}

// Shard is a part of a database's data.
type Shard struct {
	Copies []Copy
}

// Copy is a replica of a shard.
type Copy struct {
	Machine int
	Up      bool
	Lacks   bool // it is still syncing
	Primary bool
}

// stopsWithout reports whether an available database would become unavailable if a machine failed.
// Every shard needs a majority of its replicas up and in sync.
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

// Without predicts the effect of a machine's failure. It returns the IDs of the databases that
// would become unavailable, and of those that would only pause for a failover.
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
	// nearlyFull is the memory usage, in percent, that is reported even if the alert is disabled.
	nearlyFull = 95
	// expiryWarning is how early a certificate's expiry is reported even if the alert is disabled.
	expiryWarning = 30 * 24 * time.Hour
	// lossShown is how long a recovery's data loss is reported. Afterward, it remains in the event
	// log.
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

// database returns the findings about a single database.
func (c *Cluster) database(d *Database) (all []Finding) {
	add := func(level Level, kind, action, format string, args ...any) *Finding {
		all = append(all, Finding{Level: level, Type: kind, Database: d.ID, Action: action, Text: d.Name + " " + fmt.Sprintf(format, args...)})
		return &all[len(all)-1]
	}
	if d.Unserved {
		action := ""
		if away := c.downMachinesOf(d); len(away) > 0 {
			action = "Restart " + machinesNamed(away, "or") + "."
		}
		f := add(Error, "not_served", action, "is unavailable.")
		if !c.inPlannedRestart(d) {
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
	if ends := d.CertificateEnds; !ends.IsZero() && (ends.Sub(c.Now) < expiryWarning || c.raises(events.DatabaseCertificate, d.ID, ends.Sub(c.Now).Hours()/24) != nil) {
		level, verb := Warning, "expires"
		if ends.Before(c.Now) {
			level, verb = Error, "expired"
		}
		all = append(all, Finding{Level: level, Type: "certificate_ends", Database: d.ID, Alerts: c.raises(events.DatabaseCertificate, d.ID, ends.Sub(c.Now).Hours()/24), Text: fmt.Sprintf("The TLS certificate of %s %s on %s.", d.Name, verb,
			ends.UTC().Format(time.DateOnly)), Action: fmt.Sprintf("quorate manager database change %s --tls-cert-file FILE --tls-key-file FILE", d.Name)})
	}
	return all
}

// downMachinesOf returns the machines that are down and hold a replica of d.
func (c *Cluster) downMachinesOf(d *Database) (ids []int) {
	for _, m := range c.Machines {
		if m.gone() && slices.ContainsFunc(d.Shards, func(s Shard) bool {
			return slices.ContainsFunc(s.Copies, func(c Copy) bool { return c.Machine == m.ID })
		}) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// inPlannedRestart reports whether one of d's machines is down for a planned restart.
func (c *Cluster) inPlannedRestart(d *Database) bool {
	return slices.ContainsFunc(c.downMachinesOf(d), func(id int) bool {
		return slices.ContainsFunc(c.Machines, func(m Machine) bool { return m.ID == id && m.Planned })
	})
}

// syncing reports whether any running replica is still receiving its data.
func (c *Cluster) syncing() bool {
	return slices.ContainsFunc(c.Databases, func(d Database) bool {
		return slices.ContainsFunc(d.Shards, func(s Shard) bool { return slices.ContainsFunc(s.Copies, func(c Copy) bool { return c.Up && c.Lacks }) })
	})
}

// atRisk reports the machines whose failure would make a replicated database unavailable. Machines
// that affect the same databases share a finding.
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
		case c.syncing():
			f.Action = "Wait for the replica to finish syncing."
		}
		all = append(all, f)
	}
	return all
}
