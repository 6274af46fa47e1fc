package health

import (
	"slices"
	"time"

	"github.com/quorate/quorate/manager/events"
)

// This file defines the alerts and their thresholds. Package alerts decides when they start and
// end, and who is notified.
//
// Each raised alert is attached to a Finding. If alerts were computed separately from the same
// metrics, the console and the notifications could disagree.

// Scope is what an alert is about.
type Scope string

// The scopes, as they appear in API paths and alert names.
const (
	OfCluster  Scope = "cluster"
	OfMachine  Scope = "node"
	OfDatabase Scope = "bdb"
)

// Alert defines a condition that triggers notifications.
type Alert struct {
	Name  string // also the type of its events
	Scope Scope
	// Threshold is the default value, in Units, at which the condition holds. An alert without
	// Units needs none. With Units, 0 means that no default suits everyone, and the user must set
	// one.
	Threshold float64
	Units     string
	Measured  string // the name of the value in the API
	// Quiet means that the alert is disabled by default.
	Quiet bool
	// After is how long the condition must hold before the alert starts, to ignore transient
	// problems.
	After time.Duration
	// Noted means that the code that detects the condition logs its events, so package alerts does
	// not.
	Noted bool
	// Once marks a one-time event, for which no resolution is sent.
	Once bool
}

const (
	restartGrace = 30 * time.Second // outlasts a server restart or a missed poll
	spikeGrace   = 2 * time.Minute  // outlasts a load spike
)

// Alerts lists all alerts.
var Alerts = []*Alert{
	{Name: events.MachineDown, Scope: OfMachine, After: restartGrace, Noted: true},
	{Name: events.MachineMemory, Scope: OfMachine, Threshold: 90, Units: "%", Measured: "memory_util", After: spikeGrace},
	{Name: events.MachineProcessors, Scope: OfMachine, Threshold: 90, Units: "%", Measured: "cpu_util", Quiet: true, After: spikeGrace},
	{Name: events.MachineTraffic, Scope: OfMachine, Units: "bytes/s", Measured: "net_throughput", Quiet: true, After: spikeGrace},
	{Name: events.MachineDisk, Scope: OfMachine, Threshold: 80, Units: "%", Measured: "disk_util", After: restartGrace},
	{Name: events.MachineTempDisk, Scope: OfMachine, Threshold: 90, Units: "%", Measured: "disk_util", Quiet: true, After: restartGrace},
	{Name: events.MachineSlowDisk, Scope: OfMachine, Threshold: 50, Units: "%", Measured: "disk_wait", Quiet: true, After: spikeGrace},
	{Name: events.MachineNoRewrite, Scope: OfMachine, After: restartGrace},
	{Name: events.MachineServerFailed, Scope: OfMachine, After: restartGrace},
	{Name: events.MachineJoined, Scope: OfCluster, Noted: true, Once: true},
	{Name: events.MachineRemoved, Scope: OfCluster, Noted: true, Once: true},
	{Name: events.SeveralDown, Scope: OfCluster, After: restartGrace},
	{Name: events.EvenMachines, Scope: OfCluster, Quiet: true, After: spikeGrace},
	{Name: events.TooFewMachines, Scope: OfCluster, After: restartGrace},
	{Name: events.SeveralReleases, Scope: OfCluster, After: 24 * time.Hour}, // an upgrade takes a while
	{Name: events.MemoryPromised, Scope: OfCluster, After: restartGrace},
	{Name: events.AuthorityEnds, Scope: OfCluster, Threshold: 45, Units: "days", Measured: "days_left"},
	{Name: events.DatabaseUnserved, Scope: OfDatabase, After: restartGrace},
	{Name: events.DatabaseFull, Scope: OfDatabase},
	{Name: events.DatabaseNearlyFull, Scope: OfDatabase, Threshold: 80, Units: "%", Measured: "memory_util"},
	{Name: events.DatabaseBusy, Scope: OfDatabase, Units: "requests/s", Measured: "throughput", Quiet: true, After: spikeGrace},
	{Name: events.DatabaseIdle, Scope: OfDatabase, Units: "requests/s", Measured: "throughput", Quiet: true, After: spikeGrace},
	{Name: events.DatabaseSlow, Scope: OfDatabase, Units: "µs", Measured: "latency", Quiet: true, After: spikeGrace},
	{Name: events.DatabaseLongAction, Scope: OfDatabase, Threshold: 2, Units: "hours", Measured: "hours"},
	{Name: events.DatabaseCertificate, Scope: OfDatabase, Threshold: 30, Units: "days", Measured: "days_left"},
	{Name: events.BackupDelayed, Scope: OfDatabase, Threshold: 60, Units: "minutes", Measured: "minutes"},
	{Name: events.ArchiveFailing, Scope: OfDatabase, After: 5 * time.Minute}, // servers retry, and repair damage
	{Name: events.RestoreTestFailed, Scope: OfDatabase},
	{Name: events.CaptureBacklog, Scope: OfDatabase, Threshold: 4, Units: "MB", Measured: "backlog", After: restartGrace},
	{Name: events.RegionLate, Scope: OfDatabase, Threshold: 60, Units: "seconds", Measured: "lag", After: restartGrace},
	{Name: events.RegionAway, Scope: OfDatabase, After: restartGrace},
	{Name: events.RegionStuck, Scope: OfDatabase, After: restartGrace},
}

// AlertNamed returns the alert with the given name, or nil.
func AlertNamed(name string) *Alert {
	if i := slices.IndexFunc(Alerts, func(a *Alert) bool { return a.Name == name }); i >= 0 {
		return Alerts[i]
	}
	return nil
}

// Least reports whether the threshold is a lower bound, so that smaller values raise the alert.
func (a *Alert) Least() bool {
	return a.Units == "days" || a.Name == events.DatabaseIdle
}

// Settings returns an alert's threshold, and whether it is enabled. database is 0 for alerts about
// the cluster and its machines.
type Settings func(a *Alert, database int) (threshold float64, on bool)

// Usual implements Settings with the defaults.
func Usual(a *Alert, _ int) (threshold float64, on bool) { return a.Threshold, !a.Quiet }

// Always returns settings with the same thresholds, but with every alert enabled.
func Always(of Settings) Settings {
	return func(a *Alert, database int) (float64, bool) {
		threshold, _ := of(a, database)
		return threshold, true
	}
}

// Raised is an alert whose condition currently holds.
type Raised struct {
	Alert *Alert
	Value float64 // in the alert's units
}

// raises returns the named alert if it is enabled and value reaches its threshold, and otherwise
// nil. For an alert without units, the caller checks the condition.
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
