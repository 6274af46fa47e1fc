package admin

import (
	"os"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/admin/internal/sentinelapi"
	"github.com/quorate/quorate/admin/rdbfile"
	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/follow"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/regions"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/transport"
)

// Admin is what the commands look at and act on.
type Admin struct {
	Node   *node.Node // nil in a standalone Sentinel
	Config *config.Config
	Users  *security.Users // The ACL users, or nil.
	// Settings puts those of the cluster in force.
	Settings *ClusterSettings
	Version  string // of this program
	Commit   string // that it was built from, "" if that isn't known
	Started  time.Time
	RunID    string // 40 hexadecimal digits, drawn at this start
	// Supervised is the service manager that is notified of the server's state: systemd, upstart or no.
	Supervised string
	// Counters count every command.
	Counters *Counters
	rates    rates
	slow     slowLog
	large    LargeLogs
	latency  latencyMonitor
	sentinel *sentinelapi.Embedded // nil in cluster mode
	demotion demotion
	// Busy returns the error while a script has been running for too long, or "".
	Busy func() string
	// Stop ends the process in an orderly way; it returns at once.
	Stop func()
	// Warn writes to the log, with pairs of names and values behind the text.
	Warn func(text string, pairs ...any)
	// TLS says until when certificates hold; nil: there are none.
	TLS func() TLSFigures
	// Archive says how the archive is doing; nil: there is none.
	Archive func() ArchiveFigures

	marks     slotMarks
	nodesFile nodesFile
	upstream  upstream
	AOF       *aof.Keeper     // of the append-only files
	RDB       *rdbfile.Keeper // of the RDB file

	Follower *follow.Follower // nil in cluster mode
	Regions  *regions.Regions

	// RequestJoin presents this node to the server at an address, which may take it in, and returns that one's cluster: see follow.RequestJoin.
	RequestJoin func(addr string) (cluster string, err error)

	selftest sync.Mutex // held by the PFSELFTEST that runs
}

// Commands returns the operator's commands for the table.
func (a *Admin) Commands() []*transport.Command {
	all := append(a.Replication().replicationCommands(),
		a.infoCommand(), a.configCommand(), a.Cluster().clusterCommand(), a.debugCommand(),
		a.saveCommand(), a.bgsaveCommand(), a.lastsaveCommand(), a.shutdownCommand(),
		lolwutCommand(a.Config), a.pfselftestCommand(),
		a.slowlogCommand(), a.Large().commandlogCommand(), a.latencyCommand(), a.memoryCommand(), a.moduleCommand(), a.ACL().aclCommand(), a.bgrewriteaofCommand(),
		changesCommands{a}.command(), stageCommands{a}.command(), haltedCommands{a}.command(), regions.Command(func() *regions.Regions { return a.Regions }))
	all = append(all, searchCommands(a)...)
	all = append(all, seriesCommands(a)...)
	if a.Config != nil && !a.Config.Current().ClusterEnabled {
		command := a.SentinelCommand() // on the port of the pages as soon as the node is one of several
		if a.OneServer() {
			all = append(all, command)
			a.sentinel.WrapRole(all)
		}
	}
	return all
}

// Large returns the logs of large commands.
func (a *Admin) Large() *LargeLogs {
	a.large.a = a
	return &a.large
}

// Cluster returns the commands about the cluster.
func (a *Admin) Cluster() *ClusterCommands { return &ClusterCommands{a} }

// ACL returns the commands about users.
func (a *Admin) ACL() *ACLCommands { return &ACLCommands{a} }

// Replication returns what is about primaries and replicas.
func (a *Admin) Replication() *Replication { return &Replication{a} }

// mode returns Redis's word for how the server runs.
func (a *Admin) mode() string {
	if a.Node != nil && a.Node.Router.Cluster() {
		return "cluster"
	}
	return "standalone"
}

// executable returns the path of this program, for INFO.
func executable() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	return path
}

// help writes a HELP reply: the heading that Redis has and the lines.
func help(s *transport.Session, name string, lines ...string) {
	all := append([]string{name + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"}, lines...)
	all = append(all, "HELP", "    Prints this help.")
	s.Array(len(all))
	for _, l := range all {
		s.Simple(l)
	}
}

// word reports whether an argument is the word, in any case.
func word(arg []byte, w string) bool { return strings.EqualFold(string(arg), w) }

// helpSpec is the entry of a container's HELP.
func helpSpec(group, since string, flags command.Flags) command.Spec {
	return command.Spec{Name: "HELP", Arity: 2, Flags: flags, Group: group, Since: since, Complexity: "O(1)",
		Summary: "Lists the subcommands."}
}
