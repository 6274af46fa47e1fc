package health

import (
	"slices"
	"time"

	"github.com/quorate/quorate/manager/events"
)

// What people can be told of is a finding: a condition that holds at a moment. Here is which there are, and from which value on they hold. When one begins
// and ends, and who hears of it, is for package alerts.
//
// Alerts could have been computed beside the findings, from the same figures. Then a page would show one sentence and a mail another, or one of them none.

// Scope is what an alert is about.
type Scope string

// The scopes, as the API's paths and the alerts' names have them.
const (
	OfCluster  Scope = "cluster"
	OfMachine  Scope = "node"
	OfDatabase Scope = "bdb"
)

// Alert is a condition that people can be told of.
type Alert struct {
	Name  string // also of its events
	Scope Scope
	// Threshold is from which value on it holds, in Units. Those without units need none. 0: nobody can know a good one for all.
	Threshold float64
	Units     string
	Measured  string // the name of the value in the API
	// Quiet: nobody is told before somebody switches it on.
	Quiet bool
	// After is for how long it has to hold until it begins: what passes by itself is no news.
	After time.Duration
	// Noted: its events are written where it happens.
	Noted bool
	// Once: it says that something has happened, and nobody hears that it is over.
	Once bool
}

const (
	moment = 30 * time.Second // a server that is started again, or a machine that doesn't answer for once
	while  = 2 * time.Minute  // a peak
)

// Alerts are all that there are.
var Alerts = []*Alert{
	{Name: events.MachineDown, Scope: OfMachine, After: moment, Noted: true},
	{Name: events.MachineMemory, Scope: OfMachine, Threshold: 90, Units: "%", Measured: "memory_util", After: while},
	{Name: events.MachineProcessors, Scope: OfMachine, Threshold: 90, Units: "%", Measured: "cpu_util", Quiet: true, After: while},
	{Name: events.MachineTraffic, Scope: OfMachine, Units: "bytes/s", Measured: "net_throughput", Quiet: true, After: while},
	{Name: events.MachineDisk, Scope: OfMachine, Threshold: 80, Units: "%", Measured: "disk_util", After: moment},
	{Name: events.MachineTempDisk, Scope: OfMachine, Threshold: 90, Units: "%", Measured: "disk_util", Quiet: true, After: moment},
	{Name: events.MachineSlowDisk, Scope: OfMachine, Threshold: 50, Units: "%", Measured: "disk_wait", Quiet: true, After: while},
	{Name: events.MachineNoRewrite, Scope: OfMachine, After: moment},
	{Name: events.MachineServerFailed, Scope: OfMachine, After: moment},
	{Name: events.MachineJoined, Scope: OfCluster, Noted: true, Once: true},
	{Name: events.MachineRemoved, Scope: OfCluster, Noted: true, Once: true},
	{Name: events.SeveralDown, Scope: OfCluster, After: moment},
	{Name: events.EvenMachines, Scope: OfCluster, Quiet: true, After: while},
	{Name: events.TooFewMachines, Scope: OfCluster, After: moment},
	{Name: events.SeveralReleases, Scope: OfCluster, After: 24 * time.Hour}, // an upgrade takes a while
	{Name: events.MemoryPromised, Scope: OfCluster, After: moment},
	{Name: events.AuthorityEnds, Scope: OfCluster, Threshold: 45, Units: "days", Measured: "days_left"},
	{Name: events.DatabaseUnserved, Scope: OfDatabase, After: moment},
	{Name: events.DatabaseFull, Scope: OfDatabase},
	{Name: events.DatabaseNearlyFull, Scope: OfDatabase, Threshold: 80, Units: "%", Measured: "memory_util"},
	{Name: events.DatabaseBusy, Scope: OfDatabase, Units: "requests/s", Measured: "throughput", Quiet: true, After: while},
	{Name: events.DatabaseIdle, Scope: OfDatabase, Units: "requests/s", Measured: "throughput", Quiet: true, After: while},
	{Name: events.DatabaseSlow, Scope: OfDatabase, Units: "µs", Measured: "latency", Quiet: true, After: while},
	{Name: events.DatabaseLongAction, Scope: OfDatabase, Threshold: 2, Units: "hours", Measured: "hours"},
	{Name: events.DatabaseCertificate, Scope: OfDatabase, Threshold: 30, Units: "days", Measured: "days_left"},
	{Name: events.BackupDelayed, Scope: OfDatabase, Threshold: 60, Units: "minutes", Measured: "minutes"},
	{Name: events.ArchiveFailing, Scope: OfDatabase, After: 5 * time.Minute}, // servers retry, and repair damage
	{Name: events.RestoreTestFailed, Scope: OfDatabase},
	{Name: events.CaptureBacklog, Scope: OfDatabase, Threshold: 4, Units: "MB", Measured: "backlog", After: moment},
	{Name: events.RegionLate, Scope: OfDatabase, Threshold: 60, Units: "seconds", Measured: "lag", After: moment},
	{Name: events.RegionAway, Scope: OfDatabase, After: moment},
	{Name: events.RegionStuck, Scope: OfDatabase, After: moment},
}

// AlertNamed returns one by its name, nil if there is none.
func AlertNamed(name string) *Alert {
	if i := slices.IndexFunc(Alerts, func(a *Alert) bool { return a.Name == name }); i >= 0 {
		return Alerts[i]
	}
	return nil
}

// Least reports whether the alert holds below its threshold, and not above it.
func (a *Alert) Least() bool {
	return a.Units == "days" || a.Name == events.DatabaseIdle
}

// Settings say from which value on an alert holds for a database, 0 for the cluster and its machines, and whether anybody wants to hear of it.
type Settings func(a *Alert, database int) (threshold float64, on bool)

// Usual are the settings that nobody has changed.
func Usual(a *Alert, _ int) (threshold float64, on bool) { return a.Threshold, !a.Quiet }

// Always is Settings for somebody who also wants to know what nobody is told.
func Always(of Settings) Settings {
	return func(a *Alert, database int) (float64, bool) {
		threshold, _ := of(a, database)
		return threshold, true
	}
}

// Raised is an alert that holds.
type Raised struct {
	Alert *Alert
	Value float64 // in the alert's units
}

// raises returns an alert if it holds for a value, nil if it doesn't or nobody wants to know it.
func (c *Cluster) raises(name string, database int, value float64) []Raised {
	a, of := AlertNamed(name), c.Settings
	if of == nil {
		of = Usual
	}
	threshold, on := of(a, database)
	if a.Units != "" && (threshold <= 0 || a.Least() && value > threshold || !a.Least() && value < threshold) || !on {
		return nil
	}
	return []Raised{{a, value}}
}
