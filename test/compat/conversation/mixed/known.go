package mixed

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Finding is something that a search has found to be wrong.
type Finding struct {
	Kind    string // The same for similar findings.
	Subject string // The command, key or fault concerned.
	Detail  string
	Context string // The program or history that led to it.

	certain bool // No other guess at unknown outcomes can explain it.
}

func (f *Finding) String() string {
	return fmt.Sprintf("%s: %s\n  %s\n%s", f.Kind, f.Subject, f.Detail, f.Context)
}

// knownFault describes a fault that is not fixed yet. Either avoid or kind is set.
type knownFault struct {
	name  string
	issue string // The title of the open issue that fixes it.

	// avoid selects the units that programs do not send, because the fault would end their checks.
	avoid func(attempt) bool
	// These are regular expressions for the fields of the findings that are tolerated.
	kind, subject, detail, context string
}

// attempt is a unit that a program is about to send.
type attempt struct {
	*Server
	unit
	atReplica bool // The client's node may be a read-only replica.
}

// knownFaults is the only list of what the searches leave out or tolerate. Deleting an entry turns
// its combination on. Match each as narrowly as possible, and remove it with the commit that fixes
// it.
var knownFaults = []knownFault{
	{name: "a script without keys sees only one shard of a cluster node", issue: oneRouter,
		kind: severalServers, subject: "^KEYS in a script$", detail: "the script sees"},
	{name: "a cluster node caches a script in only one of its shards", issue: oneRouter,
		kind: severalServers, subject: "^EVALSHA after EVAL$", detail: "NOSCRIPT"},
	{name: "a cluster node with two shards refuses a command without a key in a transaction", issue: oneRouter,
		kind: severalServers, subject: "^DBSIZE in a transaction$", detail: "on a node that serves several shards"},
	{name: "a cluster node with two shards refuses to watch keys in both", issue: oneRouter,
		kind: severalServers, subject: "^WATCH of several keys$", detail: "must be in the same shard"},
	{name: "a cluster node that stops runs FUNCTION LOAD in only some of its shards", issue: oneRouter,
		kind: "unknown outcome", subject: "^FUNCTION LOAD$", detail: "on some shards of this node"},
	// A script with one hash tag fails too, if the node has predicted keys of another shard.
	{name: "with several shards, a read-only replica runs the writes of scripts", issue: oneRouter,
		avoid: func(a attempt) bool {
			return a.atReplica && a.Sharded && (a.Healthy || a.Certain) && a.hasWritingScript()
		}},
	{name: "a read-only replica runs the writes of a script inside ONCE", issue: oneRouter,
		avoid: func(a attempt) bool {
			return a.atReplica && (a.Healthy || a.Certain) && a.hasWritingScript() && slices.Contains(a.wrapper, "ONCE")
		}},
	{name: "with several shards, a read-only replica fails scripts that ask which keys exist", issue: oneRouter,
		avoid: func(a attempt) bool { return a.atReplica && a.Sharded && a.hasScriptForAllKeys() }},
	// They run one at a time. Those that wait too long get CLUSTERDOWN or TRYAGAIN (seeds 739, 2497).
	{name: "with a distant primary, commands for all shards queue up until they fail", issue: farReplicas,
		avoid: func(a attempt) bool { return a.Distant && a.Sharded && a.has("*") }},
}

const (
	oneRouter   = "One router for both modes, and one answer for a batch"
	farReplicas = "Replicas that are far away, behind or damaged"
)

// turnedOff reports whether a known fault rules out an attempt.
func turnedOff(a attempt) bool {
	return slices.ContainsFunc(knownFaults, func(k knownFault) bool { return k.avoid != nil && !k.reported() && k.avoid(a) })
}

// reported reports whether ReportEnv names the fault.
func (k *knownFault) reported() bool {
	wanted := os.Getenv(ReportEnv)
	return wanted != "" && strings.Contains(k.name, wanted)
}

const (
	severalShards = "on several shards\n"
	moving        = "whose slots or primaries may move\n"
)

// topology returns the lines that begin the context of a finding.
func (s *Server) topology() string {
	switch {
	case s.Sharded && s.Moving:
		return severalShards + moving
	case s.Sharded:
		return severalShards
	}
	return "on one shard\n"
}

// ReportEnv names a variable with a part of the name of a known fault. That fault then counts as new,
// so that a search prints and shrinks it.
const ReportEnv = "QUORATE_REPORT_KNOWN"

var patterns sync.Map // From text to *regexp.Regexp.

func compiled(pattern string) *regexp.Regexp {
	re, ok := patterns.Load(pattern)
	if !ok {
		re, _ = patterns.LoadOrStore(pattern, regexp.MustCompile(pattern))
	}
	return re.(*regexp.Regexp)
}

// Known returns the name of the known fault that explains the finding, or "".
func (f *Finding) Known() string {
	matches := func(pattern, text string) bool { return compiled(pattern).MatchString(text) }
	for _, k := range knownFaults {
		if k.avoid != nil || k.reported() {
			continue
		}
		if matches("^("+k.kind+")$", f.Kind) && matches(k.subject, f.Subject) && matches(k.detail, f.Detail) &&
			matches(k.context, f.Context) {
			return k.name
		}
	}
	return ""
}
