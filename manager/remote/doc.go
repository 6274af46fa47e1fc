// Package remote is a client for the manager's REST API. It implements the commands of "quorate
// manager" and rladmin, using only the API that is open to any program.
//
// [Open] returns a [Client], which reaches the local manager through its Unix socket and others
// over HTTPS. A [Refusal] is an error that the manager returned; after [Unreached], it is unknown
// whether the request arrived. Long operations run in the cluster and the client only waits for
// them, so interrupting it does not cancel them.
//
// A [View] is the status of a cluster. A [Table] formats responses in Redis Enterprise's layout,
// which scripts parse by column position.
package remote
