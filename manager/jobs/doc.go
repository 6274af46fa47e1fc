// Package jobs runs one-off processes such as recoveries and backups. As separate processes, jobs
// can use memory, hang or crash without taking down a server or the manager. Packages actions and
// servers decide what to run.
//
// Each job has a directory. [Start] launches a supervisor ([Supervise]), which runs the job and
// stores its [Outcome] and a log of limited size there. The supervisor outlives the manager, so a
// restarted manager finds the result with [Look]. All processes of a job inherit the lock on its
// directory, which shows whether the job is running and keeps it from running twice.
package jobs
