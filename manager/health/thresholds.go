package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/events"
)

// This file checks the conditions of configurable alerts: resource usage, traffic, backups, and the
// cluster as a whole. A Finding is a sentence about one problem, for the status display and for
// notifications. Most of those here are reported only if c.raises returns an alert, which means
// that it is enabled and that the value has reached its threshold.

// maxMetricsAge is the age beyond which metrics are ignored. An unreachable machine keeps its last
// ones.
const maxMetricsAge = time.Minute

// measures checks the metrics of machines and databases, and returns a finding for each enabled
// alert that they raise.
func (c *Cluster) measures() (all []Finding) {
	for i := range c.Machines {
		all = append(all, c.measuresOf(&c.Machines[i])...)
	}
	for i := range c.Databases {
		all = append(all, c.trafficOf(&c.Databases[i])...)
	}
	return all
}

func percent(part, whole int64) float64 {
	if whole <= 0 {
		return 0
	}
	return 100 * float64(part) / float64(whole)
}

func (c *Cluster) measuresOf(m *Machine) (all []Finding) {
	now := m.Now
	if now == nil || c.Now.Sub(now.Measured) > maxMetricsAge {
		return nil
	}
	add := func(name string, value float64, action, format string, args ...any) {
		if held := c.raises(name, 0, value); held != nil {
			all = append(all, Finding{Level: Warning, Type: name, Machine: m.ID, Action: action, Text: fmt.Sprintf("Machine %d ", m.ID) + fmt.Sprintf(format, args...), Alerts: held})
		}
	}
	memory := percent(now.MemoryBytes-now.MemoryFreeBytes, now.MemoryBytes)
	add(events.MachineMemory, memory, "", "is using %.0f%% of its memory (%s free).", memory, bytesize.Text(now.MemoryFreeBytes))
	add(events.MachineProcessors, 100*now.CPUBusy, "", "is using %.0f%% of its CPU capacity.", 100*now.CPUBusy)
	traffic := now.ReceivedPerSec + now.SentPerSec
	add(events.MachineTraffic, traffic, "", "has %s per second of client traffic.", bytesize.Text(int64(traffic)))
	disk := percent(now.DiskBytes-now.DiskFreeBytes, now.DiskBytes)
	add(events.MachineDisk, disk, "", "is using %.0f%% of its disk (%s free).", disk, bytesize.Text(now.DiskFreeBytes))
	temp := percent(now.TempBytes-now.TempFreeBytes, now.TempBytes)
	add(events.MachineTempDisk, temp, "", "is using %.0f%% of its disk for temporary files (%s free).", temp, bytesize.Text(now.TempFreeBytes))
	add(events.MachineSlowDisk, 100*now.WaitingForDisk, "", "is waiting for disk I/O %.0f%% of the time.", 100*now.WaitingForDisk)
	if d := c.largestOn(m.ID); d != nil && now.DiskBytes > 0 && now.DiskFreeBytes < d.Used {
		add(events.MachineNoRewrite, 0, "", "has %s of free disk space, but %s needs %s to rewrite its files.", bytesize.Text(now.DiskFreeBytes), d.Name, bytesize.Text(d.Used))
	}
	return all
}

// largestOn returns the database with the most data on a machine, nil if there is none.
func (c *Cluster) largestOn(machine int) (most *Database) {
	for i := range c.Databases {
		d := &c.Databases[i]
		if (most == nil || d.Used > most.Used) && slices.ContainsFunc(d.Shards, func(s Shard) bool { return s.on(machine) }) {
			most = d
		}
	}
	return most
}

func (c *Cluster) trafficOf(d *Database) (all []Finding) {
	add := func(name string, value float64, format string, args ...any) {
		if held := c.raises(name, d.ID, value); held != nil {
			all = append(all, Finding{Level: Warning, Type: name, Database: d.ID, Text: d.Name + " " + fmt.Sprintf(format, args...), Alerts: held})
		}
	}
	if now := d.Now; now != nil && c.Now.Sub(now.Measured) <= maxMetricsAge {
		add(events.DatabaseBusy, now.CommandsPerSec, "is receiving %.0f commands per second.", now.CommandsPerSec)
		add(events.DatabaseIdle, now.CommandsPerSec, "is receiving only %.0f commands per second.", now.CommandsPerSec)
		if now.Latency > 0 {
			add(events.DatabaseSlow, float64(now.Latency)/float64(time.Microsecond), "has a command latency of %s.", now.Latency.Round(time.Microsecond))
		}
	}
	if now := d.Now; now != nil { // also while a machine is down, which can cause a backlog
		add(events.CaptureBacklog, float64(now.CaptureBacklogBytes)/(1<<20),
			"has a capture backlog of %s in one shard. At 16MB, the shard refuses writes to the captured keys.", bytesize.Text(now.CaptureBacklogBytes))
	}
	if !d.BusySince.IsZero() {
		long := c.Now.Sub(d.BusySince)
		add(events.DatabaseLongAction, long.Hours(), "has been running the action %s for %s.", d.BusyWith, long.Round(time.Minute))
	}
	if d.Backup.Late > 0 {
		why := ""
		if d.Backup.Reason != "" {
			why = ": " + strings.TrimSuffix(d.Backup.Reason, ".")
		}
		add(events.BackupDelayed, d.Backup.Late.Minutes(), "has had no successful backup for %s%s.", formatDuration(d.Backup.Age), why)
	}
	if d.ArchiveError != "" {
		add(events.ArchiveFailing, 0, "has a failing log archive: %s. Point-in-time restores may fail.", strings.TrimSuffix(d.ArchiveError, "."))
	}
	if t := d.RestoreTest; t.Reason != "" {
		add(events.RestoreTestFailed, 0, "failed its restore test: %s. %s", strings.TrimSuffix(t.Reason, "."), lastPassed(t.Passed))
	} else if t.Overdue {
		add(events.RestoreTestFailed, 0, "is overdue for a restore test. %s", lastPassed(t.Passed))
	}
	return all
}

// lastPassed says when a restore test last succeeded.
func lastPassed(p *plan.Passed) string {
	if p == nil {
		return "No test has succeeded yet."
	}
	text := "The last successful test was at " + p.Time.UTC().Format("2006-01-02 15:04 UTC")
	if p.FilesOnly {
		text += ", and checked only the files"
	}
	return text + "."
}

// formatDuration formats d in whole minutes, hours or days.
func formatDuration(d time.Duration) string {
	switch {
	case d < 2*time.Hour:
		return counted(int(d.Minutes()), "minute", "minutes")
	case d < 72*time.Hour:
		return counted(int(d.Hours()), "hour", "hours")
	}
	return counted(int(d.Hours()/24), "day", "days")
}

// clusterWide returns the findings about the cluster as a whole.
func (c *Cluster) clusterWide() (all []Finding) {
	add := func(level Level, name string, value float64, action, format string, args ...any) {
		if held := c.raises(name, 0, value); held != nil {
			all = append(all, Finding{Level: level, Type: name, Action: action, Text: fmt.Sprintf(format, args...), Alerts: held})
		}
	}
	var down []int
	copied := false
	for i := range c.Machines {
		m := &c.Machines[i]
		if m.gone() && !m.Planned {
			down = append(down, m.ID)
		}
		if m.Overcommitted > 0 {
			add(Warning, events.MemoryPromised, 0, "", "Databases have reserved %s more memory than machine %d has.", bytesize.Text(m.Overcommitted), m.ID)
		}
	}
	for _, d := range c.Databases {
		copied = copied || d.Replicated
	}
	if len(down) > 1 {
		add(Warning, events.SeveralDown, 0, "Restart them.", "%d machines are down at the same time: %s.", len(down), machinesNamed(down, "and"))
	}
	if n := len(c.Machines); n > 2 && n%2 == 0 {
		add(Info, events.EvenMachines, 0, "", "A cluster of %d machines tolerates no more simultaneous failures than one of %d.", n, n-1)
	}
	if len(c.Machines) == 1 && copied {
		add(Warning, events.TooFewMachines, 0, "On another machine, run: quorate manager join ADDRESS", "The cluster has only one machine, but replicated databases need more.")
	}
	for _, text := range c.Troubles {
		all = append(all, Finding{Level: Warning, Type: "alerts_undelivered", Text: text, Action: "quorate manager alerts test"})
	}
	if ends := c.AuthorityEnds; !ends.IsZero() {
		left := ends.Sub(c.Now).Hours() / 24
		add(Warning, events.AuthorityEnds, left, "quorate manager authority replace", "The cluster's CA certificate expires on %s.", ends.UTC().Format(time.DateOnly))
	}
	return all
}
