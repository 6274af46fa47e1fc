package backups

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/state"
)

// servers is a database that answers, and notes what it was told.
type servers struct {
	knows  string // what CONFIG GET answers
	refuse error
	told   []string
	behind bool // a machine doesn't know the state yet
}

func (s *servers) Follows(int) int64 {
	if s.behind {
		return 0
	}
	return 1 << 40
}

func (s *servers) Reachable(d *state.Database) []*state.Member { return d.Members }
func (s *servers) Command(context.Context, *state.State, *state.Database, *state.Member, ...[]any) ([]string, error) {
	return []string{s.knows}, nil
}
func (s *servers) Operate(_ context.Context, _ *state.State, _ *state.Database, _ *state.Member, commands ...[]any) ([]string, error) {
	s.told = append(s.told, fmt.Sprint(commands[0]...))
	return nil, s.refuse
}

// TestArchiver: a database is told where its archive is once, again when that changes, and until it has taken it.
func TestArchiver(t *testing.T) {
	c := saved(t, 1)
	at := &servers{knows: "[quorate-archive ]"}
	task := (&Archiver{Servers: at}).Task()
	set := func(edit func(*plan.Settings)) {
		c.Set(t, func(s *state.State) {
			o := plan.Of(s, 1)
			edit(o)
			if err := o.Store(s, 1); err != nil {
				t.Fatal(err)
			}
		})
	}
	tell := func(what, want string) {
		t.Helper()
		at.told = nil
		err := error(nil)
		if task.Due(c.State(), 1) {
			err = task.Step(t.Context(), c.State(), 1)
		}
		if got := strings.Join(at.told, ";"); got != want || !errors.Is(err, at.refuse) {
			t.Errorf("%s: it was told %q, %v, want %q", what, got, err, want)
		}
	}
	tell("it never had an archive", "")
	tell("nothing has changed", "")
	set(func(o *plan.Settings) {
		o.Continuous, o.Series, o.History, o.Location = true, "orders-1-id", 7, &plan.Location{Type: "mount_point", Path: "/mnt/x", Owner: true}
	})
	at.behind = true
	if err := task.Step(t.Context(), c.State(), 1); err == nil || len(at.told) > 0 {
		t.Errorf("it is told of a file that isn't there yet: %v, %v", at.told, err)
	}
	at.behind = false
	all := "CONFIGSETquorate-archive@" + plan.Of(c.State(), 1).ArchiveFile(c.State().Databases[1]) + "quorate-archive-recipientquorate-archive-keep7"
	at.refuse = errors.New("the disk is full")
	tell("it refuses", all)
	at.refuse = nil
	tell("it is told again", all)
	at.knows = "[quorate-archive @" + plan.ArchiveFiles + "x]"
	set(func(o *plan.Settings) { o.On = false })
	tell("it is switched off", "CONFIGSETquorate-archive")
	at.knows = "[]"
	set(func(o *plan.Settings) { o.On = true })
	if err := task.Step(t.Context(), c.State(), 1); err == nil || !strings.Contains(err.Error(), "upgrade the database") {
		t.Errorf("%v", err)
	}
}

// TestArchiveOf: which moments can be restored.
func TestArchiveOf(t *testing.T) {
	now := time.Date(2026, 12, 23, 12, 0, 0, 0, time.UTC)
	o := &plan.Settings{On: true, Continuous: true, ContinuousSince: now.AddDate(0, 0, -30), History: 7, Series: "a", Location: &plan.Location{Type: "mount_point", Path: "/mnt/x"}}
	info := map[string]string{"quorate_archive_enabled": "1", "quorate_archive_seconds_behind": "3", "quorate_archive_last_write_status": "ok"}
	if a := archiveOf(o, &state.Database{}, []map[string]string{{}, info}, now); a.Place != "/mnt/x/a-log" || !a.From.Equal(now.AddDate(0, 0, -7)) || !a.To.Equal(now.Add(-3*time.Second)) || a.Problem != "" {
		t.Errorf("%+v", a)
	}
	info["quorate_archive_last_write_status"], info["quorate_archive_last_error"] = "err", "the disk is full"
	if a := archiveOf(o, &state.Database{}, []map[string]string{info}, now); a.Problem != "the disk is full" {
		t.Errorf("%+v", a)
	}
	info["quorate_archive_enabled"] = "0"
	if a := archiveOf(o, &state.Database{}, []map[string]string{info}, now); a.Status != ArchiveFailed || a.Problem != "the disk is full" {
		t.Errorf("the server cannot open it: %+v", a)
	}
	if a := archiveOf(o, &state.Database{}, nil, now); a.Problem == "" {
		t.Errorf("nobody writes it: %+v", a)
	}
	if o.On = false; archiveOf(o, &state.Database{}, nil, now) != nil {
		t.Error("there is one though it is switched off")
	}
}

// archivingServers replies to confirmSettings with each member's recipient and archive status.
type archivingServers struct {
	servers
	file    string
	members map[int][2]string // By machine. A missing member does not respond.
}

func (s *archivingServers) Command(_ context.Context, _ *state.State, _ *state.Database, at *state.Member, commands ...[]any) ([]string, error) {
	m, up := s.members[at.Machine]
	if !up {
		return nil, errors.New("no response")
	}
	info := "quorate_archive_enabled:1\r\nquorate_archive_restorable_until:9000\r\nquorate_archive_last_write_status:" + m[1]
	return []string{s.file, m[0], info}[:len(commands)], nil
}

// TestStatusAfterKeyChange checks that a status from before a change of the recipient does not
// count for the new one.
func TestStatusAfterKeyChange(t *testing.T) {
	c := saved(t, 1)
	c.Set(t, func(s *state.State) {
		o := plan.Of(s, 1)
		o.Continuous, o.Recipient = true, "age1new"
		if err := o.Store(s, 1); err != nil {
			t.Fatal(err)
		}
	})
	s := c.State()
	d := *s.Databases[1]
	d.Members = []*state.Member{{Machine: 1}, {Machine: 2}}
	for _, test := range []struct {
		members map[int][2]string
		want    string
	}{
		{map[int][2]string{1: {"age1new", "ok"}, 2: {"age1new", "ok"}}, ArchiveOK},
		{map[int][2]string{2: {"age1new", "ok"}}, ArchiveOK},
		{map[int][2]string{1: {"age1new", "pending"}}, ArchivePending},
		{map[int][2]string{1: {"age1new", "ok"}, 2: {"age1new", "pending"}}, ArchivePending},
		{map[int][2]string{1: {"age1new", "ok"}, 2: {"age1old", "ok"}}, ArchivePending},
		{nil, ArchivePending},
	} {
		a := &Archive{Status: ArchiveOK}
		confirmSettings(t.Context(), &archivingServers{file: plan.Of(s, 1).ArchiveFile(&d), members: test.members}, s, &d, a)
		if a.Status != test.want {
			t.Errorf("%v: status %s, want %s", test.members, a.Status, test.want)
		}
	}
}
