// Package actions runs one-off jobs such as backups on a machine of the cluster. Jobs appear in the
// list of long-running operations (state.Action), beside those that the managers start
// automatically.
//
// A [Kind] defines a job's command line. [Begin] records a job in the cluster's state, and the
// [Runner] of the assigned machine starts it with package jobs. The credentials of backup locations
// are passed in private files, because other users can see command lines.
//
// A job never moves to another machine: an unreachable machine may still be running it, and it must
// not run twice at once. Depending on its kind, the job either waits for the machine or fails
// ([Away]).
package actions
