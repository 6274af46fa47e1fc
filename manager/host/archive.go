package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/state"
)

// A log archive is a continuous copy of a database's Raft logs in its backup location, for
// point-in-time restores. The servers write it themselves, and this file gives the local ones the
// settings and credentials for that.

// writeArchive writes the location and credentials of the log archive to files in a server's
// directory, and removes outdated ones. The server's directives refer to a file by its relative
// name, so they are the same on all members and contain no password.
func (h *Host) writeArchive(s *state.State, d *state.Database, member *state.Member) error {
	dir := filepath.Dir(h.Servers.Socket(state.ServerName(d.ID, member)))
	name, texts := "", map[string]string{}
	if o := plan.Of(s, d.ID); o.Archived() {
		name = o.ArchiveFile(d)
		at := filepath.Join(dir, name)
		p := o.Location.Place(at+".", "")
		p.Below(o.Archive(d))
		texts[name] = p.Text + "\n"
		for file, text := range p.Files {
			texts[name+"."+file] = text
		}
	}
	old, err := filepath.Glob(filepath.Join(dir, plan.ArchiveFiles+"*"))
	if err != nil {
		return err
	}
	for _, path := range old {
		if name == "" || !strings.HasPrefix(filepath.Base(path), name) {
			if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	for file, text := range texts {
		path := filepath.Join(dir, file)
		if was, err := os.ReadFile(path); err == nil && string(was) == text {
			continue
		}
		if err := state.WriteFile(path, []byte(text)); err != nil {
			return err
		}
	}
	return nil
}

// archiveConfig returns the archive's lines for a server's configuration file. The leading manager
// sets them on running servers, but a server that restarts or joins later reads only its file.
func (h *Host) archiveConfig(s *state.State, d *state.Database, member *state.Member) string {
	o := plan.Of(s, d.ID)
	if !o.Archived() || d.Adoption != nil || !state.ReleaseFrom06(d.Release) {
		return ""
	}
	file := filepath.Join(filepath.Dir(h.Servers.Socket(state.ServerName(d.ID, member))), o.ArchiveFile(d))
	if _, err := os.Stat(file); err != nil {
		return "" // Apply has logged why; the database must start without its archive
	}
	return fmt.Sprintf("quorate-archive %s\nquorate-archive-recipient %s\nquorate-archive-keep %d\n",
		config.Quote("@"+o.ArchiveFile(d)), config.Quote(o.Recipient), o.History)
}

// lastWritesPending reports whether a server belongs to a deleted database with a log archive. Such
// a server may hold the only copy of writes that the archive lacks, so it must not be killed.
func (h *Host) lastWritesPending(s *state.State, name string) bool {
	var database, member int
	if _, err := fmt.Sscanf(name, "database-%d-%d", &database, &member); err != nil {
		return false
	}
	if d := s.Databases[database]; d != nil && d.Status != state.Deleting {
		return false
	}
	entries, _ := os.ReadDir(filepath.Dir(h.Servers.Socket(name))) // no directory, no archive
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), plan.ArchiveFiles) })
}
