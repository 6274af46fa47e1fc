// Package backups takes scheduled backups of databases. It also configures log archives, schedules
// the weekly restore tests, and restores backups into new databases.
//
// The leading manager runs [Task], which starts a job (package actions) on a machine with a replica
// when a backup is due. A backup counts only after the job has read it back and verified it.
// Settings and results are in the cluster's state (package plan), so any manager can take over. A
// job and the record that it is running are stored in one change, so no backup starts twice.
//
// # API
//
// The database object at /v1/bdbs/{uid} shows settings and status in the fields of Redis Enterprise
// ([Shown]). PUT and POST accept the fields of plan.Settings, of which only backup_location is
// required. [Routes] adds these below that path:
//
//	GET  backups               an Overview; never waits for the backup location
//	GET  backups/stored        lists what the location holds
//	POST backups               takes a backup now
//	POST backups/restore_test  starts a restore test
//	POST actions/export        copies the data to a location
//	POST actions/import        loads data from a location
//	POST actions/restore       creates a new database from a backup
//
// POST /v1/backups/list lists any backup location, even if its database no longer exists. The
// fields backup, archive and time of an import select from that list.
package backups
