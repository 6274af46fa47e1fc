// Package actions runs one-off jobs such as backups on a machine of the cluster. They are in the
// list of what takes a while (state.Action), beside what the managers do by themselves.
//
//   - kinds.go: what there is; places.go: those with a place that only the managers know how to get into
//   - location.go: imports that select a backup or a log archive in a backup location
//   - restoretest.go: the job that tests whether backups can be restored
//   - begin.go: one is wanted, or called off
//   - runner.go: a machine has those run that the cluster's state puts there
//   - away.go: what becomes of them when it doesn't come back
package actions
