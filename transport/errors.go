package transport

import (
	"errors"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// Error replies. The texts are those of redis-server 7.0.15 unless a comment
// says otherwise.
const (
	errNoAuth       = "NOAUTH Authentication required."
	errNotInMulti   = "ERR Command not allowed inside a transaction"
	errNested       = "ERR MULTI calls can not be nested"
	errWatchInMulti = "ERR WATCH inside MULTI is not allowed"
	errNoMultiExec  = "ERR EXEC without MULTI"
	errNoMultiDisc  = "ERR DISCARD without MULTI"
	errExecAbort    = "EXECABORT Transaction discarded because of previous errors."
	errCrossSlot    = "CROSSSLOT Keys in request don't hash to the same slot"
	errSyntax       = "ERR syntax error"
	errNotInteger   = "ERR value is not an integer or out of range"
	errClusterOff   = "ERR This instance has cluster support disabled"
	errOOM          = "OOM command not allowed when used memory > 'maxmemory'."
	errLoading      = "LOADING Redis is loading the dataset in memory"
	errMaxClients   = "ERR max number of clients reached"

	// The code is Redis's for a replica without its master; replicas write the text into their log.
	errNoSource = "NOMASTERLINK This node is not the primary of any shard: replicate a master that CLUSTER SHARDS lists"
	// Not in Redis, where all keys of a node can be watched together.
	errWatchGroups = "CROSSSLOT Watched keys and the transaction must be in the same shard"
	// Not in Redis, where a node has one keyspace.
	errLeadsNothing = "CLUSTERDOWN This node is not the primary of any shard"

	errShuttingDown = "TRYAGAIN The node is shutting down, nothing was executed"
	errNoLeader     = "TRYAGAIN The leader is not known yet, nothing was executed"
	errKeylessTx    = "ERR This command has no key and cannot be part of a transaction on a node that serves several shards"
)

// replyFor returns the error reply for what a group's Do or Watch returned. All
// but UNCERTAIN, which no client library retries, promise that nothing was executed.
// redirect is asked when the group is led elsewhere.
func replyFor(err error, cluster bool, redirect func() string) string {
	const uncertain = "UNCERTAIN the outcome of the command is unknown: it may or may not be executed"
	var level *rules.NeededError
	switch {
	case errors.Is(err, store.ErrUncertain): // First, because it may be joined with a later refusal.
		return uncertain
	case errors.As(err, &level):
		return "ERR " + err.Error()
	case errors.Is(err, store.ErrNotLeader):
		if cluster {
			return redirect()
		}
		return errNoLeader
	case errors.Is(err, errMasterDown):
		return errMasterIsDown
	case errors.Is(err, store.ErrNoQuorum):
		return "CLUSTERDOWN The cluster is down"
	case errors.Is(err, store.ErrLoading):
		return errLoading
	case errors.Is(err, store.ErrLent):
		return "TRYAGAIN A key is in use by a transaction whose other nodes don't answer, nothing was executed"
	case errors.Is(err, store.ErrAbandoned): // read by one who has only said that he sends nothing more
		return "TRYAGAIN The connection was closed before the command began, nothing was executed"
	case errors.Is(err, store.ErrOverloaded):
		return "TRYAGAIN Too many commands are waiting, nothing was executed"
	case errors.Is(err, store.ErrNoSpace):
		return "MISCONF Too little free disk space to accept writes, nothing was executed"
	case errors.Is(err, store.ErrTooLarge):
		return "ERR The command or transaction has more than 128 MiB, or needs more than 64 " +
			"MB in small values of other shards. Nothing was executed: split it"
	case errors.Is(err, store.ErrNoMemory):
		return "OOM the process has no memory left for this command, nothing was executed"
	case errors.Is(err, store.ErrClosed):
		if cluster {
			return "CLUSTERDOWN The node is shutting down"
		}
		return errShuttingDown
	default:
		return uncertain // The only reply that is never wrong.
	}
}

// ErrorReply returns the text of the reply to a command whose group has returned an error, in plain mode.
func ErrorReply(err error) string { return replyFor(err, false, nil) }

// errorCode returns the first word of an error reply's text, as errorstats
// counts it.
func errorCode(text []byte) string {
	for i, c := range text {
		if c == ' ' || c == '\r' {
			return string(text[:i])
		}
	}
	return string(text)
}
