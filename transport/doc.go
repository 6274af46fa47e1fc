// Package transport serves client connections: listeners, RESP2 and RESP3, sessions, MULTI, and the
// commands that concern the connection itself.
//
// One goroutine per connection reads what has arrived (frame.go, reader.go),
// resolves each command (dispatch.go), decides whether it may run now (admission.go), collects data commands into units for
// one group at a time (batch_run.go) and writes the replies of the whole pipeline
// at once. Everything below a session is behind Group and Router.
//
// Package redcon slices the arguments of complete commands and formats replies. Its server isn't used: it
// reads without a limit and has error texts of its own. Here limits depend on what a client is sending and on
// whether it has logged in, and the commands of a pipeline become one unit.
package transport
