package mixed

import (
	"fmt"
	"os"
	"regexp"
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

// knownFault describes a fault that is not fixed yet. The other fields are regular expressions for
// those of a finding.
type knownFault struct{ name, kind, subject, detail, context string }

// knownFaults is the only list of tolerated failures. Match each as narrowly as
// possible, and remove it with the commit that fixes it.
var knownFaults []knownFault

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
