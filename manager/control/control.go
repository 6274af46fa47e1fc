// Package control runs the tasks of the leading manager. Each task checks whether there is work to
// do, and does it one step at a time.
//
//   - task.go: what a task is
//   - lead.go: who leads, and works at the tasks
//   - databases.go: databases are brought to what is wanted; members.go, divide.go, upgrade.go, failover.go: where their members are, among how many
//     shards their keys are divided, which release they run, and who leads them
//   - rights.go: a database that was away knows who may do what before it serves
//   - adoption.go, giveback.go: a database takes the place of a server that was started by hand, or gives it back
//   - machines.go: machines that are away, leave or have other addresses, and what their managers know
//   - authority.go: the certificate authority is replaced
package control
