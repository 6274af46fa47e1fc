package data

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// This file restricts the Redis commands that users run from the web console. Each HTTP request has
// its own short-lived connections, so a command can neither leave state on a connection nor block
// for long. Destructive and expensive commands need a confirmation.

// Limits on blocking and streaming commands.
const (
	maxWait     = 5 * time.Second
	maxMessages = 500
)

var (
	// stateful commands change a connection, which ends with the request. AUTH, HELLO and RESET would
	// also change the user behind the back of the audit log.
	stateful = []string{"AUTH", "HELLO", "RESET", "QUIT", "SELECT", "MULTI", "EXEC", "DISCARD", "WATCH", "UNWATCH",
		"READONLY", "READWRITE", "ASKING", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "SYNC", "PSYNC", "REPLCONF",
		"CLIENT REPLY", "CLIENT TRACKING", "CLIENT CACHING", "CLIENT SETNAME", "CLIENT SETINFO", "SCRIPT DEBUG"}
	// streaming commands have any number of replies.
	streaming = []string{"SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "MONITOR"}
	// queries change nothing, although Redis does not flag them as readonly.
	queries = []string{"PING", "ECHO", "INFO", "TIME", "CLIENT LIST", "CLIENT INFO", "CONFIG GET", "ACL WHOAMI", "SLOWLOG GET"}
	// dangerous commands need a confirmation. The values describe their effects.
	dangerous = map[string]string{
		"FLUSHALL":       "deletes all keys and search indexes permanently",
		"FLUSHDB":        "deletes all keys and search indexes of the selected logical database permanently",
		"SWAPDB":         "exchanges all keys of two logical databases",
		"FUNCTION FLUSH": "deletes all function libraries",
		"SCRIPT FLUSH":   "deletes all cached scripts",
		"CHANGES DROP":   "deletes a capture with its entries and consumer groups permanently",
		"FT.DROPINDEX":   "deletes a search index permanently, and with DD also its documents",
		"FT.DROP":        "deletes a search index permanently, and without KEEPDOCS also its documents",
		"KEYS":           "examines all keys at once, which delays other clients of a large database",
	}
)

// check returns why a command may not run as part of a request.
func (c *command) check(in *commandsRequest) error {
	outer, c := c, c.innermost()
	switch {
	case c != outer && c.name == "MULTI":
		return state.Invalid("command_not_supported", "%s with MULTI is not available here, so no transaction was started "+
			"and further commands run immediately: use redis-cli", outer.name)
	case slices.Contains(stateful, c.name):
		return state.Invalid("command_not_supported", "%s is not available here, because each request uses a new connection: use redis-cli", c.name)
	case slices.Contains(streaming, c.name) && (len(in.Commands) > 1 || in.Transaction || in.Expect != nil):
		return state.Invalid("command_not_supported", "%s must be sent on its own", c.name)
	case dangerous[c.name] != "" && !in.Confirmed:
		return state.Invalid("confirmation_required", "%s %s", c.name, dangerous[c.name])
	}
	return nil
}

// limitTimeout lowers the timeout of a blocking command to maxWait, and reports whether it did.
// Closing the connection instead could lose an element that is popped at that moment.
func (c *command) limitTimeout() bool {
	c = c.innermost()
	at, limit := len(c.args)-1, maxWait.Seconds()
	switch c.name {
	case "BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BZPOPMIN", "BZPOPMAX":
	case "BLMPOP", "BZMPOP":
		at = min(at, 1)
	case "WAIT", "WAITAOF":
		limit *= 1000
	case "LEASE ACQUIRE":
		if at != 6 { // the argument of WAIT
			return false
		}
		limit *= 1000
	case "XREAD", "XREADGROUP":
		at, limit = blockArgument(c.args), limit*1000
	default:
		return false
	}
	if timeout, err := strconv.ParseFloat(c.args[at], 64); err != nil || timeout != 0 && timeout <= limit {
		return false
	}
	c.args[at] = strconv.Itoa(int(limit))
	return true
}

// blockArgument returns the index of the timeout of XREAD or XREADGROUP, or 0 if it has none.
func blockArgument(args []string) (at int) {
	for i := 1; i+1 < len(args); i++ {
		switch strings.ToUpper(args[i]) {
		case "GROUP":
			i += 2
		case "BLOCK":
			at = i + 1
		case "STREAMS":
			return at
		}
	}
	return at
}
