package mixed

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"
)

// Finding is something that a search has found to be wrong.
type Finding struct {
	Kind    string // The same for similar findings.
	Subject string // The command, key or fault concerned.
	Detail  string
	Context string    // The program or history that led to it.
	At      time.Time // When a client saw it.

	certain bool // No other guess at unknown outcomes can explain it.
}

func (f *Finding) String() string {
	return fmt.Sprintf("%s: %s\n  %s\n%s", f.Kind, f.Subject, f.Detail, f.Context)
}

// knownFault describes a fault that is not fixed yet. The other fields are regular expressions for
// those of a finding.
type knownFault struct{ name, kind, subject, detail, context string }

// knownFaults is the only list of tolerated failures. Match each as narrowly as
// possible, and remove it with the commit that fixes it.
var knownFaults = []knownFault{
	{name: "a transaction with a command for all keys is not isolated",
		kind: "part of a transaction is visible|stale read or lost write", context: "^some writes have DBSIZE"},
	{name: "a transaction with a command for all keys is applied in part if a shard refuses writes",
		kind: "wrong reply", subject: allKeysInMulti, context: severalShards,
		detail: `got ".*-EXECABORT Transaction discarded because of: (NOREPLICAS|MISCONF)`},
	{name: "a transaction with a command for all keys is applied in part while slots migrate",
		kind: "unknown outcome without a fault", subject: allKeysInMulti, context: severalShards + moving},
	{name: "RANDOMKEY in a script replies null if another shard has named a key that the script has deleted",
		kind: "wrong reply", subject: `<run-undeclared>.* 1 RANDOMKEY`, detail: `^from byte 0, got "[^"]*null[^"]*", want "[^"]*\$\?`},
	{name: "EXEC lacks the reply of a read-only script with undeclared keys",
		kind: "replies out of step", subject: `MULTI; [^|]*_RO <run-undeclared>`},
	{name: "a read-only script in a transaction reads a placeholder for an undeclared key",
		kind: "wrong reply", subject: `^MULTI; .*_RO <run-undeclared>`, context: severalShards},
	{name: "a transaction with a script and a command for all keys stalls all shards",
		kind:    "(refusal|unknown outcome|no reply) without a fault|unexpected error|a healthy majority makes no progress",
		context: "^" + stalledBy},
	{name: "waiting for locks and pauses of shards uses up the time for a command",
		kind: "refusal without a fault|unexpected error", context: severalShards,
		detail: `^TRYAGAIN (A key is in use by a transaction|The leader is not known yet|cannot pause writes|the transaction's queries took)`},
	{name: "a read with undeclared keys replies WANTS in cluster mode",
		kind: "wrong reply|unexpected error", subject: `^(\w+_RO <run-undeclared>|SORT_RO |a read of the counters)`, detail: `(^|got "-)WANTS `},
	{name: "PFCOUNT fails in a cross-shard transaction",
		kind: "wrong reply", subject: `^MULTI; .*PFCOUNT`, detail: `got ".*-READONLY`},
	{name: "a script runs again if it returns one of the server's error texts",
		kind: "wrong data|wrong reply", detail: `got ".*!!`, context: `<append-and-return>`},
	{name: "ONCE refuses a key in another database and another shard",
		kind: "wrong reply", subject: `^ONCE .*\$other`, detail: `got "-ERR ONCE needs keys of one shard`},
	{name: "a primary that can send heartbeats but no entries is not replaced",
		kind: "a healthy majority makes no progress", subject: "^stall on large messages$", context: "is still the primary"},
	{name: "a secondary region keeps sending writes to a node that loses large messages",
		kind: "a healthy majority makes no progress", subject: "^stall on large messages$", detail: `at 127\.0\.2\.\d+: SET replied -UNCERTAIN`},
	{name: "a transfer on a slow link starts again before it can finish",
		kind: "a healthy majority makes no progress", subject: "^low bandwidth$", context: `is still the primary.*\nit has sent one value \d+ times`},
	{name: "a primary whose links are too slow for its load is not replaced",
		kind: "a healthy majority makes no progress", subject: "^low bandwidth$", context: `is still the primary.*\n$`},
}

const (
	allKeysInMulti = `^MULTI; .*(DBSIZE|KEYS \*|SCAN 0 COUNT|RANDOMKEY|FLUSHDB|SWAPDB|SCRIPT )`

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

const stalledBy = "all shards were stalled by "

// NoteStalls marks the findings of the periods in which a known fault has stalled all shards. Any other
// client can then get a refusal or a timeout.
func NoteStalls(findings []*Finding, histories []*History) {
	for _, h := range histories {
		for _, e := range h.events {
			if !h.server.Sharded || e.outcome == answered || !e.unit.mayStall() || e.ended.Sub(e.began) < stallTime {
				continue
			}
			for _, f := range findings {
				if f.At.Before(e.began) || f.At.After(e.ended.Add(stallAftermath)) {
					continue
				}
				marked := *f
				if marked.Context = fmt.Sprintf("%s%v\n%s", stalledBy, e.unit, f.Context); f.Known() == "" && marked.Known() != "" {
					*f = marked
				}
			}
		}
	}
}

const (
	// stallTime is the least time that a transaction takes to fail if it waits for its own pause of all shards.
	stallTime = 5 * time.Second
	// stallAftermath covers the pause of its last attempt, which can outlast its client's timeout.
	stallAftermath = 30 * time.Second
)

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
		if wanted := os.Getenv(ReportEnv); wanted != "" && strings.Contains(k.name, wanted) {
			continue
		}
		if matches("^("+k.kind+")$", f.Kind) && matches(k.subject, f.Subject) && matches(k.detail, f.Detail) &&
			matches(k.context, f.Context) {
			return k.name
		}
	}
	return ""
}
