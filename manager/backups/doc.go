// Package backups takes scheduled backups of databases, to a configured backup location.
//
// The leading manager looks what is due, and has a job take the backup on a machine with a copy (package actions). A backup counts when the job has read it
// back and checked it. What is wanted and what has come of it is in the state (package plan), so any manager goes on where another one has stopped, and a job
// and the note that it runs are stored in one step: nothing runs twice.
//
//   - wish.go: settings in requests about databases; shown.go: how answers have them
//   - task.go: what the leading manager does; policy.go: what holds for all backups
//   - places.go: machines look at places for backups
//   - archive.go: databases write every moment there, too
//   - restoretest.go: the weekly test that backups can be restored
//   - location.go: listing and restoring a backup location without its database
//   - routes.go: the API; restore.go: backups become a new database
//
// # The API
//
// GET /v1/bdbs/{uid} has what is wanted and how it goes, in the words of Redis Enterprise (see Shown). PUT and POST take the fields of plan.Settings, of which
// backup_location alone is enough. GET /v1/bdbs/{uid}/backups has all for a page in one answer (see Overview), and never waits for a place. GET
// /v1/bdbs/{uid}/backups/stored asks the place what there is to restore from. POST /v1/bdbs/{uid}/backups takes a backup now, POST .../actions/export and
// .../actions/import copy data to and from elsewhere, and POST .../actions/restore makes a new database of a backup.
//
// POST /v1/bdbs/{uid}/backups/restore_test starts a restore test. POST /v1/backups/list lists any
// backup location, and the fields backup, archive and time of .../actions/import select from it.
package backups
