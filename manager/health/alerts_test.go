package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/figures"
)

// measured is well with figures by which nothing is to be said either.
func measured() *Cluster {
	c := well()
	for i := range c.Machines {
		c.Machines[i].Now = &figures.Machine{Measured: now, MemoryBytes: 8 << 30, MemoryFreeBytes: 4 << 30, DiskBytes: 100 << 30, DiskFreeBytes: 60 << 30, TempBytes: 100 << 30, TempFreeBytes: 60 << 30}
	}
	for i := range c.Databases {
		c.Databases[i].Now = &figures.Database{Measured: now, CommandsPerSec: 1000, Latency: time.Millisecond}
	}
	return c
}

// wanted has people hear of all, with thresholds for those that have no usual one.
func wanted(a *Alert, _ int) (float64, bool) {
	return max(a.Threshold, map[string]float64{events.MachineTraffic: 1e6, events.DatabaseBusy: 5000, events.DatabaseIdle: 10, events.DatabaseSlow: 5000}[a.Name]), true
}

// provoked has each alert hold, with a part of what people read then.
var provoked = map[string]struct {
	change func(*Cluster)
	text   string
}{
	events.MachineDown:         {func(c *Cluster) { c.Machines[2].Away = time.Minute }, "Machine 3 has been down since 03:24 UTC."},
	events.MachineMemory:       {func(c *Cluster) { c.Machines[0].Now.MemoryFreeBytes = 400 << 20 }, "Machine 1 is using 95% of its memory (400MB free)."},
	events.MachineProcessors:   {func(c *Cluster) { c.Machines[0].Now.CPUBusy = 0.97 }, "Machine 1 is using 97% of its CPU capacity."},
	events.MachineTraffic:      {func(c *Cluster) { c.Machines[0].Now.SentPerSec = 2 << 20 }, "Machine 1 has 2MB per second of client traffic."},
	events.MachineDisk:         {func(c *Cluster) { c.Machines[1].Now.DiskFreeBytes = 5 << 30 }, "Machine 2 is using 95% of its disk (5GB free)."},
	events.MachineTempDisk:     {func(c *Cluster) { c.Machines[1].Now.TempFreeBytes = 5 << 30 }, "Machine 2 is using 95% of its disk for temporary files (5GB free)."},
	events.MachineSlowDisk:     {func(c *Cluster) { c.Machines[1].Now.WaitingForDisk = 0.7 }, "Machine 2 is waiting for disk I/O 70% of the time."},
	events.MachineNoRewrite:    {func(c *Cluster) { c.Machines[1].Now.DiskBytes, c.Machines[1].Now.DiskFreeBytes = 1<<20, 1<<19 }, "Machine 2 has 512KB of free disk space, but orders needs 1MB to rewrite its files."},
	events.MachineServerFailed: {func(c *Cluster) { c.Machines[1].Problems = []string{"database-1-2: it crashed"} }, "A server on machine 2 is not running: database-1-2: it crashed."},
	events.MachineJoined:       {nil, ""}, // these two are no findings: see package alerts
	events.MachineRemoved:      {nil, ""},
	events.SeveralDown:         {func(c *Cluster) { c.Machines[1].Away, c.Machines[2].Away = time.Minute, time.Minute }, "2 machines are down at the same time: machines 2 and 3."},
	events.EvenMachines:        {func(c *Cluster) { c.Machines = append(c.Machines, Machine{ID: 4, Version: "1"}) }, "A cluster of 4 machines tolerates no more simultaneous failures than one of 3."},
	events.TooFewMachines:      {func(c *Cluster) { c.Machines = c.Machines[:1] }, "The cluster has only one machine, but replicated databases need more."},
	events.SeveralReleases:     {func(c *Cluster) { c.Machines[1].Version = "2" }, "The managers run different releases: 1 (machines 1 and 3) and 2 (machine 2)."},
	events.MemoryPromised:      {func(c *Cluster) { c.Machines[1].Overcommitted = 1 << 30 }, "Databases have reserved 1GB more memory than machine 2 has."},
	events.AuthorityEnds:       {func(c *Cluster) { c.AuthorityEnds = now.Add(30 * 24 * time.Hour) }, "The cluster's CA certificate expires on 2030-02-01."},
	events.RestoreTestFailed:   {func(c *Cluster) { c.Databases[0].RestoreTest.Reason = "a file is damaged" }, "orders failed its restore test: a file is damaged. No test has succeeded yet."},
	events.ArchiveFailing:      {func(c *Cluster) { c.Databases[0].ArchiveError = "access is denied." }, "orders has a failing log archive: access is denied. Point-in-time restores may fail."},
	events.DatabaseUnserved:    {func(c *Cluster) { c.Databases[0].Unserved = true }, "orders is unavailable."},
	events.DatabaseFull:        {func(c *Cluster) { c.Databases[0].Full = true }, "orders holds 1MB of data and is rejecting writes: its memory limit is 100MB."},
	events.DatabaseNearlyFull:  {func(c *Cluster) { c.Databases[0].Used = 85 << 20 }, "orders holds 85MB of data and will reject writes at 100MB."},
	events.DatabaseBusy:        {func(c *Cluster) { c.Databases[0].Now.CommandsPerSec = 6000 }, "orders is receiving 6000 commands per second."},
	events.DatabaseIdle:        {func(c *Cluster) { c.Databases[0].Now.CommandsPerSec = 0 }, "orders is receiving only 0 commands per second."},
	events.DatabaseSlow:        {func(c *Cluster) { c.Databases[0].Now.Latency = 20 * time.Millisecond }, "orders has a command latency of 20ms."},
	events.DatabaseLongAction:  {func(c *Cluster) { c.Databases[0].BusyWith, c.Databases[0].BusySince = "backup", now.Add(-3*time.Hour) }, "orders has been running the action backup for 3h0m0s."},
	events.RegionLate:          {func(c *Cluster) { inRegions(c).Regions[1].Late = 90_400 }, "orders has a replication lag of 1m30s in region us, which is missing 5 writes."},
	events.RegionAway:          {func(c *Cluster) { inRegions(c).Regions[1].Reached = false }, "orders cannot reach region us."},
	events.RegionStuck:         {func(c *Cluster) { inRegions(c).Regions[0].Problem = "no such\ncommand" }, "orders is not receiving writes from other regions: no such\\ncommand."},
	events.CaptureBacklog: {func(c *Cluster) { // one of its machines has stopped reporting
		c.Databases[0].Now.CaptureBacklogBytes, c.Databases[0].Now.Measured = 5<<20, now.Add(-time.Hour)
	}, "orders has a capture backlog of 5MB in one shard. At 16MB, the shard refuses writes to the captured keys."},
	events.BackupDelayed: {func(c *Cluster) {
		c.Databases[0].Backup = Backup{Age: 26 * time.Hour, Late: 2 * time.Hour, Reason: "s3://b/orders: access is denied."}
	}, "orders has had no successful backup for 26 hours: s3://b/orders: access is denied."},
	events.DatabaseCertificate: {func(c *Cluster) { c.Databases[0].CertificateEnds = now.Add(10 * 24 * time.Hour) }, "The TLS certificate of orders expires on 2030-01-12."},
}

// holding returns the alerts that hold, with their sentences.
func holding(c *Cluster) map[string]string {
	all := map[string]string{}
	for _, f := range c.Report() {
		for _, r := range f.Alerts {
			all[r.Alert.Name] = f.Text
		}
	}
	return all
}

// TestAlerts: each alert holds when what it is about happens, says so in a sentence that status shows, too, and doesn't hold in a cluster that is well.
func TestAlerts(t *testing.T) {
	c := measured()
	if c.Settings = wanted; len(holding(c)) > 0 {
		t.Errorf("in a cluster that is well: %v", holding(c))
	}
	for _, a := range Alerts {
		one, there := provoked[a.Name]
		if !there {
			t.Errorf("%s is never provoked", a.Name)
		}
		if one.change == nil {
			continue
		}
		c := measured()
		c.Settings = wanted
		one.change(c)
		if got := holding(c)[a.Name]; got != one.text {
			t.Errorf("%s: %q, want %q", a.Name, got, one.text)
		}
		c.Settings = func(*Alert, int) (float64, bool) { return 0, false }
		if got := holding(c); len(got) > 0 {
			t.Errorf("%s is switched off: %v", a.Name, got)
		}
		if !strings.HasPrefix(a.Name, string(a.Scope)+"_") {
			t.Errorf("%s is about a %s", a.Name, a.Scope)
		}
	}
}

// TestPlanned: a machine that is started again as planned is in the report, and nobody is woken for it, nor for the databases that wait for it.
func TestPlanned(t *testing.T) {
	c := measured()
	c.Machines[1].Away, c.Machines[1].Planned, c.Databases[1].Unserved = time.Minute, true, true
	if got := holding(c); len(got) > 0 {
		t.Errorf("%v", got)
	}
	if all := c.Report(); !slices.ContainsFunc(all, func(f Finding) bool { return f.Type == "node_failed" }) || all[0].Type != "not_served" {
		t.Errorf("%+v", all)
	}
	c.Machines[1].Planned = false
	if got := holding(c); got[events.MachineDown] == "" || got[events.DatabaseUnserved] == "" {
		t.Errorf("when it isn't planned: %v", got)
	}
}

// TestOldFigures: what a machine said before it went away is no news.
func TestOldFigures(t *testing.T) {
	c := measured()
	c.Machines[0].Now.DiskFreeBytes, c.Machines[0].Now.Measured = 0, now.Add(-time.Hour)
	if got := holding(c); len(got) > 0 {
		t.Errorf("%v", got)
	}
}
