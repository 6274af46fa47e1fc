// Package jobs runs one-off processes such as recoveries and backups. They work beside the servers,
// and can take memory, hang and crash alone. A change of managers doesn't touch them. What they are
// for package servers knows, and package actions.
//
//   - process.go: a process with a directory: it begins once, and is looked at and ended by whoever manages the machine
//   - supervise.go: the supervisor beside it, which outlives managers and keeps the result
//   - log.go: what it says, as much as there is room for
//   - child_linux.go, child_other.go: it ends with its supervisor
package jobs
