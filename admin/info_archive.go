package admin

import "time"

// ArchiveFigures describe the state of this server's log archive: the snapshots and Raft entries
// that it continuously copies to a backup location for point-in-time restores.
type ArchiveFigures struct {
	On     bool
	Place  string        // the archive's location, without secrets
	Behind time.Duration // age of the oldest write that is not archived, in the shards that this node leads
	Err    string        // why writing or restoring fails, or why a configured archive is not on

	Pending bool      // there is no error, but no check has found all shards restorable either
	Until   int64     // Unix ms of the newest restore point; 0: none is known
	Checked time.Time // the oldest of the shards' last checks; zero if a shard was never checked
	Damage  int64     // how often this node has found files missing or damaged
}

// infoArchive adds the log archive's fields to INFO persistence.
func infoArchive(a *Admin, f *fields) {
	var now ArchiveFigures
	if a.Archive != nil {
		now = a.Archive()
	}
	f.add("quorate_archive_enabled", map[bool]int{true: 1}[now.On]) // 1 if a log archive is configured and in use (`quorate-archive`)
	if !now.On && now.Err == "" {
		return
	}
	status, checked := statusOf(now.Err == ""), max(now.Checked.Unix(), 0)
	if now.Pending {
		status = "pending"
	}
	f.add("quorate_archive_place", now.Place)                              // location of the log archive
	f.add("quorate_archive_seconds_behind", int64(now.Behind/time.Second)) // how long writes to this node's shards have waited to be archived
	f.add("quorate_archive_last_write_status", status)                     // `ok` if all shards are archived and were checked to be restorable, `pending` until that is known, or `err`
	f.add("quorate_archive_last_error", now.Err)                           // the reason for `err`
	f.add("quorate_archive_restorable_until", now.Until)                   // the newest restore point of the whole server in Unix ms, or 0
	f.add("quorate_archive_last_check_time", checked)                      // Unix time by which the files of all shards were last checked, or 0
	f.add("quorate_archive_damage_found", now.Damage)                      // number of times that this node found missing or damaged files
}

func statusOf(ok bool) string {
	if ok {
		return "ok"
	}
	return "err"
}
