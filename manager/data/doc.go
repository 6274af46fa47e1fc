// Package data lets the console read and change the data of a database with the caller's own
// permissions. Its [Routes] scan keys, and run audited commands and transactions. Replies are
// limited in size, and converted to a binary-safe JSON form.
//
// Each request opens ordinary client connections, logs in as the caller, and closes them again. The
// database therefore enforces the caller's ACL, and no state or password outlives a request.
//
// The manager does not know users' passwords, so their database accounts have an additional one
// that only managers can derive (users.ConsolePassword). Keeping the login password in the session
// instead would put it, recoverably, into a cookie. Switching an operator's connection to the user
// would make every mistake here a privilege escalation.
package data
