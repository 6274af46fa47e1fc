package sweep

import (
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm"
)

// No request may make a server connect to anything but the test's own servers, or touch a file
// outside the test's directory. Any word can be a host name and any number a port, so a list of
// dangerous commands would not cover future ones. Instead, every command is confined unless it is
// known to use neither the network nor a path from its arguments. A confined command gets only:
//
//   - its syntax, filled in by generator.confinedValue, and then cut short or extended by an address;
//   - the templates below, in which every address is a placeholder for one of the test's servers.
//
// Its arguments never shift, so a number cannot become a port, nor a word a host.

// dataCommands run in the state machine, which has no network or files (see fsm.TestPurity).
var dataCommands = func() map[string]bool {
	names := map[string]bool{}
	for _, c := range fsm.Commands() {
		names[strings.ToLower(c.Name)] = len(c.Sub) == 0
		for _, sub := range c.Sub {
			names[strings.ToLower(c.Name+"|"+sub.Name)] = true
		}
	}
	return names
}()

// localCommands are the other commands that take no address to connect to and no path.
var localCommands = strings.Fields(`
	acl|cat acl|deluser acl|dryrun acl|genpass acl|getuser acl|log acl|setuser auth bgsave
	changes|create changes|drop changes|head
	ft.aggregate ft.aliasadd ft.aliasdel ft.aliaslist ft.aliasupdate ft.alter ft.create ft.cursor
	ft.drop ft.dropindex ft.explain ft.explaincli ft.info ft.search ft.tagvals
	client|caching client|capa client|import-source client|kill client|list client|maint_notifications
	client|no-evict client|no-touch client|operator-log client|operator-term client|reply
	client|setinfo client|setname client|tracking client|unblock
	cluster|addslots cluster|addslotsrange cluster|count-failure-reports cluster|countkeysinslot
	cluster|delslots cluster|delslotsrange cluster|drain cluster|failover cluster|forget
	cluster|getkeysinslot cluster|keyslot cluster|migration cluster|recover cluster|replicas
	cluster|replicate cluster|reset cluster|set-config-epoch cluster|setslot cluster|slaves
	cluster|slot-stats clusterscan command|docs command|info command|list commandlog|get
	commandlog|len commandlog|reset config|get echo hello info latency|graph latency|histogram
	latency|history latency|reset lolwut ping psubscribe psync publish pubsub|channels pubsub|numsub
	pubsub|shardchannels pubsub|shardnumsub punsubscribe regions|await regions|confirm
	regions|conflicts regions|create regions|home regions|remove select sentinel|ckquorum
	sentinel|failover sentinel|get-master-addr-by-name sentinel|get-primary-addr-by-name
	sentinel|info-cache sentinel|master sentinel|primary sentinel|remove sentinel|replicas
	sentinel|reset sentinel|sentinels sentinel|slaves slowlog|get spublish ssubscribe subscribe
	sunsubscribe unsubscribe wait waitaof watch`)

// confined reports whether a command must not get arbitrary arguments.
func confined(name string) bool { return !dataCommands[name] && !slices.Contains(localCommands, name) }

// templates are argument lists for commands whose syntax says too little. generator.expand fills
// in the placeholders.
var templates = map[string][]string{
	"client|operator-node":    {"{node}", "{addr}"},
	"client|pause":            {"1", "1 ALL", "0 WRITE", "-1", "x", "1 x", "{int} WRITE"},
	"command|getkeys":         {"{request}", "{request}", "{request}"},
	"command|getkeysandflags": {"{request}", "{request}", "{request}"},
	"debug": {"HELP", "DIGEST", "DIGEST-VALUE {key} {key}", "DAMAGE missing", "ERROR {word}", "LOADAOF",
		"LOG text", "OBJECT {key}", "POPULATE 3", "POPULATE 2 {word} 10", "POPULATE -1", "PROTOCOL {word}",
		"PROTOCOL attrib", "PROTOCOL push", "PAUSE-CRON 0", "QUICKLIST-PACKED-THRESHOLD {int}", "RELOAD",
		"RELOAD MERGE NOFLUSH", "RELOAD NOFLUSH", "SET-ACTIVE-EXPIRE 1", "SET-ACTIVE-EXPIRE",
		"SET-DISABLE-DENY-SCRIPTS 0", "SLEEP 0", "SLEEP -1", "SLEEP x", "STRINGMATCH-LEN 10 {word}", "NONE"},
	"migrate": {"{hostport} {key} 0 100 COPY REPLACE", "{hostport} {key} {int} 100",
		"{hostport} {empty} 0 100 AUTH2 {word} {word} KEYS {key} {key}", "{hostport} {key} 0 100 KEYS"},
	"regions|call": {"{int} {word}"},
	"regions|join": {"third {addr}"},
	"regions|link": {"{int} {word}", "1 {word}"},
	"replconf": {"listening-port {port}", "capa {word}", "version {word}", "ack {int}", "ack {int} FACK {int}",
		"ack 1 FACK", "getack *", "rdb-only {int}", "rdb-filter-only {word}", "quorate-slot {int}",
		"quorate-missed {addr}", "quorate-node {node} {int} replica", "quorate-node x 1 witness", "none 1"},
	"sentinel|config": {"GET {word}", "GET *", "SET resolve-hostnames no", "SET announce-port {port}",
		"SET announce-ip {host}", "SET none 1"},
	"sentinel|debug":                   {"info-period {int}", "none 1", "ping-period"},
	"sentinel|is-master-down-by-addr":  {"{hostport} {int} *"},
	"sentinel|is-primary-down-by-addr": {"{hostport} {int} {node}"},
	"sentinel|monitor":                 {"other {hostport} 1", "{word} {hostport} {int}"},
	"sentinel|set": {"mymaster quorum {int}", "mymaster down-after-milliseconds {int}",
		"mymaster failover-timeout {int}", "mymaster parallel-syncs {int}", "mymaster rename-command a",
		"mymaster none 1"},
	"sentinel|simulate-failure": {"help", "none"},
	"shutdown":                  {"ABORT", "ABORT NOW", "SAVE NOSAVE", "none"},
}

// templatesOnly are the commands that their own syntax would make stop or pause the server.
var templatesOnly = []string{"shutdown", "sentinel|simulate-failure", "client|pause"}

// undo has the request that follows each request for a command.
var undo = map[string][]string{"client|pause": {"CLIENT", "UNPAUSE"}}

// reconfigures matches the commands whose purpose is to change a server's role or slots. They run
// last, because a server may rightly refuse writes after them.
var reconfigures = regexp.MustCompile(`^(replicaof|slaveof|failover|replconf|` +
	`cluster\|(addslots.*|delslots.*|drain|failover|flushslots|forget|meet|migration|recover|replicate|reset|setslot)|` +
	`regions\|(create|home|join|leave|promote|remove)|sentinel\|(failover|monitor|remove|reset|set))$`)

// Settings are confined in the same way. CONFIG SET gives new values only to numbers and booleans
// that have nothing to do with sockets, and to the settings in localSettings.
var (
	socketSetting = regexp.MustCompile(`port|tls|syslog|socket`)
	localSettings = map[string][]string{
		"maxmemory-policy":                  {"allkeys-lru", "allkeys-lfu", "volatile-ttl"},
		"notify-keyspace-events":            {"KEA", "Kmn", "?"},
		"client-output-buffer-limit":        {"pubsub 1 1 1", "normal", "normal -1 0 0"},
		"latency-tracking-info-percentiles": {"0 100", "101", ""},
		"quorate-replica-reads":             {"linearizable"},
		"quorate-cross-slot":                {"yes"},
		"save":                              {"", "1", "1 1"},
	}
)
