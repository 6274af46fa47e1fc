package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
)

// A log archive is a continuous copy of a database's Raft logs in its backup location, for
// point-in-time restores. This file configures it, and reports which times it can restore.
//
// A database's servers write its log archive themselves, so archiving continues while no manager
// runs. They are configured by directives that all members share. The leading manager sends the
// directives when they change, and once in each term.

// Servers sends commands to the members of databases.
type Servers interface {
	// Command runs read-only commands on a member, and Operate runs commands that change it. Both
	// stop at the first error and return it.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	Operate(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	// Reachable returns the reachable members of a database in order of preference.
	Reachable(d *state.Database) []*state.Member
	// Follows returns the last state revision that a machine has reported as applied, or 0.
	Follows(machine int) int64
}

const archiveDirective = "quorate-archive"

// directives returns a database's desired archive directives as alternating names and values.
func directives(s *state.State, d *state.Database) []string {
	o := plan.Of(s, d.ID)
	if !o.Archived() {
		return []string{archiveDirective, ""}
	}
	return []string{archiveDirective, "@" + o.ArchiveFile(d), "quorate-archive-recipient", o.Recipient, "quorate-archive-keep", strconv.Itoa(o.History)}
}

// Archiver configures the log archives of databases. Safe for concurrent use.
type Archiver struct {
	Servers Servers

	mu      sync.Mutex
	applied map[int]string   // the last applied archiveConfigKey, by database ID
	from    map[string]int64 // the revision at which each pending key was first seen
}

// Task returns the leading manager's task that applies the archive settings.
func (t *Archiver) Task() control.Task {
	return control.Task{Name: "configure a database's log archive", Of: (*state.State).DatabaseIDs, Due: t.due, Step: t.step}
}

// archiveConfigKey identifies a database's desired directives and the leading manager's term.
func archiveConfigKey(s *state.State, d *state.Database) string {
	return fmt.Sprintf("%d %q", s.Term, directives(s, d))
}

func (t *Archiver) due(s *state.State, id int) bool {
	d := s.Databases[id]
	if d == nil || !slices.Contains([]state.Status{state.Active, state.Changing}, d.Status) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.applied[id] != archiveConfigKey(s, d)
}

func (t *Archiver) step(ctx context.Context, s *state.State, id int) error {
	ctx, cancel := context.WithTimeout(ctx, LooksIn)
	defer cancel()
	d := s.Databases[id]
	members := t.Servers.Reachable(d)
	if len(members) == 0 {
		return errors.New("none of its machines is responding")
	}
	all := directives(s, d)
	if at := t.behind(s, d, members); at != 0 && all[1] != "" {
		return control.Later(fmt.Sprintf("waiting for machine %d to receive the credentials of the backup location", at))
	}
	has, err := t.Servers.Command(ctx, s, d, members[0], []any{"CONFIG", "GET", archiveDirective})
	if err != nil {
		return err
	}
	switch knows, on := strings.Contains(has[0], archiveDirective), strings.Contains(has[0], plan.ArchiveFiles); {
	case all[1] == "" && !on: // leave an adopted server's own archive alone
	case !knows:
		return errors.New("its release does not support log archives: upgrade the database")
	default:
		command := []any{"CONFIG", "SET"}
		for _, word := range all {
			command = append(command, word)
		}
		if _, err := t.Servers.Operate(ctx, s, d, members[0], command); err != nil {
			return err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.applied == nil {
		t.applied = map[int]string{}
	}
	t.applied[id] = archiveConfigKey(s, d)
	delete(t.from, archiveConfigKey(s, d))
	return nil
}

// behind returns a machine of members that may not yet have written the location file named in the
// directive, or 0. The directive must wait for that file, because a server reads it only once.
func (t *Archiver) behind(s *state.State, d *state.Database, members []*state.Member) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.from == nil {
		t.from = map[string]int64{}
	}
	wanted := archiveConfigKey(s, d)
	if t.from[wanted] == 0 {
		t.from[wanted] = s.Revision
	}
	for _, at := range members {
		if t.Servers.Follows(at.Machine) < t.from[wanted] {
			return at.Machine
		}
	}
	return 0
}

// Archive is the state of a database's log archive.
type Archive struct {
	Place string `json:"place"`
	// Status is one of the Archive constants.
	Status string `json:"status"`
	// From is when the archive was enabled, or the start of its retention period. To is the newest
	// restore point that the servers report. It equals From if they report none.
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
	Problem string    `json:"problem"` // why the status is pending or err
}

// The statuses of a log archive. Only ArchiveOK means that a restore would work.
const (
	ArchiveOK        = "ok"
	ArchivePending   = "pending"
	ArchiveFailed    = "err"
	ArchiveUnchecked = "unchecked" // written by a release that does not check its archive
)

// archiveOf returns the state of a database's archive, or nil if it has none. infos are the INFO
// fields of its members. The least favourable report counts.
func archiveOf(o *plan.Settings, d *state.Database, infos []map[string]string, now time.Time) *Archive {
	if !o.Archived() {
		return nil
	}
	a := &Archive{Place: o.Location.Shown() + "/" + o.Archive(d), From: o.ContinuousSince}
	if kept := now.AddDate(0, 0, -o.History); o.History > 0 && kept.After(a.From) {
		a.From = kept
	}
	order := []string{"", ArchiveOK, ArchiveUnchecked, ArchivePending, ArchiveFailed}
	for _, info := range infos {
		// A server that cannot open its archive reports the error with the archive disabled.
		if info["quorate_archive_enabled"] != "1" && info["quorate_archive_last_write_status"] != ArchiveFailed {
			continue
		}
		status, problem, to := reportedArchive(info, now)
		if a.Status == "" || to.Before(a.To) {
			a.To = to
		}
		if slices.Index(order, status) > slices.Index(order, a.Status) {
			a.Status, a.Problem = status, problem
		}
	}
	if a.Status == "" {
		a.Status, a.Problem = ArchivePending, "no server reports that it writes the archive"
	}
	a.From, a.To = a.From.UTC().Truncate(time.Second), latest(a.To, a.From).UTC().Truncate(time.Second)
	return a
}

// reportedArchive reads one server's INFO fields. to is the newest restore point.
func reportedArchive(info map[string]string, now time.Time) (status, problem string, to time.Time) {
	until, err := strconv.ParseInt(info["quorate_archive_restorable_until"], 10, 64)
	checks := err == nil
	if to = time.UnixMilli(until); !checks {
		behind, _ := strconv.Atoi(info["quorate_archive_seconds_behind"]) // 0 if it is missing
		to = now.Add(-time.Duration(behind) * time.Second)
	}
	switch status = info["quorate_archive_last_write_status"]; {
	case status == ArchiveFailed:
		return status, cmp.Or(info["quorate_archive_last_error"], "the servers report an error"), to
	case status == ArchiveOK && !checks:
		return ArchiveUnchecked, "", to
	case status == ArchiveOK && until > 0:
		return status, "", to
	}
	return ArchivePending, "the servers have not finished writing and checking its first files", to
}

// confirmSettings withdraws a good status that the servers reported for an earlier location or key.
// That report may predate the settings, so each server is asked for its status again after them.
func confirmSettings(ctx context.Context, servers Servers, s *state.State, d *state.Database, a *Archive) {
	if a.Status != ArchiveOK && a.Status != ArchiveUnchecked {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	o := plan.Of(s, d.ID)
	var infos []map[string]string
	for _, member := range servers.Reachable(d) {
		has, err := servers.Command(ctx, s, d, member, []any{"CONFIG", "GET", archiveDirective},
			[]any{"CONFIG", "GET", archiveDirective + "-recipient"}, []any{"INFO"})
		if err != nil || len(has) != 3 {
			continue
		}
		if !strings.Contains(has[0], o.ArchiveFile(d)) || ageKey.FindString(has[1]) != o.Recipient {
			infos = nil
			break
		}
		infos = append(infos, adopt.ParseInfo(has[2]))
	}
	if len(infos) == 0 {
		a.Status, a.Problem, a.To = ArchivePending, "the servers have not confirmed the current backup_location and backup_recipient", a.From
	} else if now := archiveOf(o, d, infos, time.Now()); now.Problem != "" {
		*a = *now
	}
}

var ageKey = regexp.MustCompile(`age1[0-9a-z]+`)
