// Package data lets the console read and change the data of a database with the caller's own rights.
//
// Each request opens ordinary client connections, logs in as the caller, and closes them again. The
// database therefore enforces the caller's ACL, and no state or password outlives a request.
//
// The manager does not know users' passwords, so their database accounts have an additional one that
// only managers can derive (users.ConsolePassword). Two other designs were rejected. Keeping the
// login password in the session would put it, recoverably, into a cookie. Switching an operator's
// connection to the user would make every mistake here a privilege escalation.
//
//   - routes.go: the API
//   - identity.go: who the caller is in the database, and TLS
//   - client.go: the connections of one request, and cluster redirects
//   - conn.go, reply.go: RESP with bounded replies, and its binary-safe JSON form
//   - catalog.go: which commands exist, and which of their arguments are keys
//   - commands.go: running and auditing commands; limits.go: what is refused or bounded
//   - transaction.go: transactions, and edits that depend on the current value
//   - keys.go: scanning and sampling keys
package data
