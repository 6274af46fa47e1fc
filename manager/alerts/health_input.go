package alerts

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/regions/roster"
)

// This file builds the input from which package health, a pure function, finds the cluster's
// problems. It combines the stored state with a survey (the reports that the machines' managers
// give about themselves), metrics and backup results. Alerts and the health API both use it, so
// they agree.

// Source provides the status of machines and databases.
type Source interface {
	// Survey queries all machines, or returns a recent result.
	Survey(ctx context.Context) *survey.Survey
	// Unserved returns why a database is unavailable, or "" if it is available.
	Unserved(ctx context.Context, s *state.State, d *state.Database) string
	// Measured returns the latest metrics, or nil if there are none yet.
	Measured() *figures.Last
	// Regions returns the status of regions by database ID.
	Regions(ctx context.Context) map[int]*roster.Status
}

// Known gathers the input for package health. It covers only the databases in s, which may be
// filtered by the caller's permissions.
func Known(ctx context.Context, from Source, s *state.State, now *survey.Survey) *health.Cluster {
	c := &health.Cluster{Now: time.Now(), AuthorityEnds: state.Ends(s.Cluster.Authority.Certificate), Settings: Of(s), Troubles: undelivered(s)}
	last := cmp.Or(from.Measured(), &figures.Last{})
	for _, id := range s.MachineIDs() {
		m := health.Machine{ID: id, Zone: s.Machines[id].Zone, Away: now.Away[id], Serving: now.Serving[id], Leaving: s.Machines[id].Leaving, Problems: now.Problems[id],
			Planned: planned(s, id, c.Now), Overcommitted: max(0, -place.Free(s, id)), Now: last.Machines[id]}
		if at := now.Machines[id]; at != nil {
			m.Away, m.Version = 0, at.Version
		} else {
			m.Away = max(m.Away, time.Second) // 0 would mean reachable
		}
		c.Machines = append(c.Machines, m)
	}
	busy := map[int]*state.Action{} // the oldest running action of each database
	for _, id := range s.ActionIDs() {
		if a := s.Actions[id]; a.Status == state.ActionRunning && len(a.Databases) > 0 && busy[a.Databases[0]] == nil {
			busy[a.Databases[0]] = a
		}
	}
	regions := from.Regions(ctx)
	ctx = survey.ForRequest(ctx)
	for _, id := range s.DatabaseIDs() {
		one := knownOf(now, s.Databases[id])
		saved, done := plan.Of(s, id), plan.RecordOf(s, id)
		one.Backup = health.Backup{Age: plan.Age(saved, done, c.Now), Late: plan.Late(saved, done, c.Now), Reason: done.Reason}
		one.RestoreTest = plan.TestHealthOf(s, id, c.Now)
		one.Unserved = s.Databases[id].Status != state.Pending && from.Unserved(ctx, s, s.Databases[id]) != ""
		one.Now, one.Regions = last.Databases[id], regions[id]
		if a := busy[id]; a != nil {
			one.BusyWith, one.BusySince = string(a.Kind), a.Began
		}
		c.Databases = append(c.Databases, one)
	}
	return c
}

func knownOf(now *survey.Survey, d *state.Database) health.Database {
	w := &d.Wanted
	one := health.Database{ID: d.ID, Name: w.Name, Settled: d.Status == state.Active, Status: string(d.Status), Progress: now.Progress(d), Reason: d.Reason,
		Limit: w.Memory(), Cache: strings.HasPrefix(w.Eviction, "allkeys-"), Replicated: w.Replicated, Open: len(w.Passwords) == 0 && !w.Closed && len(w.Certificates) == 0}
	one.UsersProblem = d.UsersProblem
	if w.Shown != nil {
		one.CertificateEnds = w.Shown.Ends()
	}
	if d.Loss != nil {
		one.Loss, one.LossAt = d.Loss.Text, d.Loss.At
	}
	for _, at := range d.Members {
		if r := now.Machines[at.Machine]; r != nil {
			server := r.Members[state.ServerName(d.ID, at)]
			one.Full = one.Full || outOfMemory(server)
			one.ArchiveError = cmp.Or(one.ArchiveError, archiveError(server))
		}
	}
	shards := map[string]int{} // index in one.Shards by slot ranges
	for _, copied := range slices.Concat(now.Shards, now.Witnesses) {
		if copied.Database != d.ID {
			continue
		}
		at, known := shards[copied.Slots]
		if !known {
			at = len(one.Shards)
			shards[copied.Slots], one.Shards = at, append(one.Shards, health.Shard{})
		}
		s := &one.Shards[at]
		s.Copies = append(s.Copies, health.Copy{Machine: copied.Machine, Up: copied.Up, Lacks: copied.Lacks(), Primary: copied.Leads})
		if copied.Leads {
			one.Used += copied.Bytes
		}
	}
	return one
}

// outOfMemory reports whether a server has exceeded maxmemory. The server's used_memory includes
// some overhead beyond the data.
func outOfMemory(f *host.Figures) bool {
	if f == nil {
		return false
	}
	used, _ := strconv.ParseInt(f.Info["used_memory"], 10, 64) // 0 if the server was too busy to report
	most, _ := strconv.ParseInt(f.Info["maxmemory"], 10, 64)
	return most > 0 && used > most
}

// archiveError returns why a server's log archive has the status err, or "" for any other status.
// An archive that could not be opened has that status although it is not enabled.
func archiveError(f *host.Figures) string {
	if f == nil || f.Info["quorate_archive_last_write_status"] != "err" {
		return ""
	}
	return cmp.Or(f.Info["quorate_archive_last_error"], "the server reports no reason")
}

// A reboot or upgrade should not trigger alerts. The manager is asked to stop while the servers
// still run, and records the stop as planned (NoteStop). An alert follows only if the machine does
// not return in time.

// restartTakes is how long a planned restart may take.
const restartTakes = 15 * time.Minute

// stoppedField prefixes the state fields that record when a machine's manager was asked to stop.
const stoppedField = "stopped:"

func planned(s *state.State, machine int, now time.Time) bool {
	var at time.Time
	return s.Other(stoppedField+strconv.Itoa(machine), &at) && now.Sub(at) < restartTakes
}
