// Package health assesses the health of a cluster, and describes it in sentences: what is
// unavailable, which single failure would cause an outage, and what administrators still need to
// do.
//
// The caller describes the current situation in a [Cluster], and gets a [Finding] with a [Level]
// for each problem. The assessment is a pure function, so the console, the command line, alerts and
// exit statuses always agree. The package also defines each [Alert] and its threshold; package
// alerts tracks and delivers them.
package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/figures"
)

// Level is the severity of a finding.
type Level string

// The levels, the most urgent first.
const (
	Error   Level = "error"   // clients are affected
	Warning Level = "warning" // another failure, or a little more data, may affect clients
	Info    Level = "info"    // something is in progress, or remains to be done
	OK      Level = "ok"      // for the whole cluster: no errors or warnings
)

// Finding is one problem or notice in a health report.
type Finding struct {
	Level Level `json:"level"`
	// Type is the same for all findings of a kind.
	Type     string    `json:"type"`
	Database int       `json:"bdb_uid,omitempty"`
	Machine  int       `json:"node_uid,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	Text     string    `json:"text"`             // a sentence
	Action   string    `json:"action,omitempty"` // the remedy, if any, as a sentence or a command
	// Alerts are the alerts that this finding raises.
	Alerts []Raised `json:"-"`
}

// Cluster is the observed status of a cluster at the time Now.
type Cluster struct {
	Now       time.Time
	Machines  []Machine // sorted by ID
	Databases []Database
	// AuthorityEnds is when the cluster's CA certificate expires, or zero if unknown.
	AuthorityEnds time.Time
	// Troubles describes failures to deliver alerts, one sentence each.
	Troubles []string
	// Settings provides the alert thresholds. Nil means the defaults.
	Settings Settings
}

// Machine is a computer with a manager.
type Machine struct {
	ID   int
	Zone string
	// Away is how long its manager has been unreachable, or 0. Serving means that its database
	// servers still respond.
	Away    time.Duration
	Serving bool
	Leaving bool
	// Problems describes its servers that are not running, and why.
	Problems []string
	Version  string // "" while it is unreachable
	// Planned means that its manager was recently shut down on request, as for a reboot.
	Planned bool
	// Overcommitted is the number of bytes that databases have reserved beyond its capacity.
	Overcommitted int64
	// Now holds its latest metrics, or nil if there are none.
	Now *figures.Machine
}

// gone reports whether both the machine's manager and its servers are unreachable.
func (m *Machine) gone() bool { return m.Away > 0 && !m.Serving }

// Report returns all findings, the most urgent first.
func (c *Cluster) Report() []Finding {
	all := slices.Concat(c.databases(), c.regions(), c.machines(), c.measures(), c.clusterWide())
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(a.Level.rank(), b.Level.rank()) })
	return all
}

func (l Level) rank() int { return slices.Index([]Level{Error, Warning, Info, OK}, l) }

// Worst returns the cluster's overall level. The findings must be sorted as Report returns them.
func Worst(all []Finding) Level {
	if len(all) == 0 || all[0].Level == Info {
		return OK
	}
	return all[0].Level
}

// Headline summarizes the findings of Report. If machines that are down explain the most urgent
// finding, it names them first.
func (c *Cluster) Headline(all []Finding) string {
	urgent := 0
	for _, f := range all {
		if f.Level == all[0].Level && f.Level != Info {
			urgent++
		}
	}
	switch {
	case urgent == 0 && len(c.Databases) == 0:
		return "The cluster is healthy. It has no databases yet."
	case urgent == 0:
		return fmt.Sprintf("The cluster is healthy: %s available.", counted(len(c.Databases), "database is", "databases are"))
	}
	text, covered := c.causeFirst(all)
	if more := urgent - covered; more > 0 {
		text += fmt.Sprintf(" And %s.", counted(more, "more issue", "more issues"))
	}
	return text
}

// causeFirst returns the most urgent finding, preceded by the failed machines that cause it, and
// the number of findings at its level that the text covers.
func (c *Cluster) causeFirst(all []Finding) (text string, covered int) {
	first := all[0]
	var down []int
	var unavailable []string
	for i := range c.Databases {
		d := &c.Databases[i]
		away := c.downMachinesOf(d)
		switch {
		case len(away) == 0:
		case first.Type == "not_served" && d.Unserved:
			down, unavailable = append(down, away...), append(unavailable, d.Name)
		case first.Type == "one_loss_stops" && d.Replicated:
			down = append(down, away...)
		}
	}
	if len(down) == 0 {
		return first.Text, 1
	}
	if len(unavailable) == 0 { // the failed machines are warnings too
		down = slices.Compact(slices.Sorted(slices.Values(down)))
		return machinesDown(down) + strings.Replace(first.Text, "If ", "if ", 1), 1 + len(down)
	}
	return Outage(down, unavailable), len(unavailable)
}

// Outage returns the headline for databases that are unavailable because machines are down. down may
// contain duplicates.
func Outage(down []int, unavailable []string) string {
	cause := machinesDown(slices.Compact(slices.Sorted(slices.Values(down))))
	if len(unavailable) == 1 {
		return cause + unavailable[0] + " is unavailable."
	}
	return fmt.Sprintf("%s%d databases are unavailable.", cause, len(unavailable))
}

func machinesDown(ids []int) string {
	subject := "M" + machinesNamed(ids, "and")[1:]
	if len(ids) > 1 {
		return subject + " are down: "
	}
	return subject + " is down: "
}

func counted(n int, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", more)
}

// maxListed is the number of names to which a long list is shortened.
const maxListed = 6

// list joins words as in "a, b and c", with last as the conjunction.
func list(words []string, last string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	if more := len(words) - maxListed; more > 1 {
		return fmt.Sprintf("%s %s %d more", strings.Join(words[:maxListed], ", "), last, more)
	}
	return strings.Join(words[:len(words)-1], ", ") + " " + last + " " + words[len(words)-1]
}

// machinesNamed formats IDs as in "machine 2 or 3" or "machines 2 and 3".
func machinesNamed(ids []int, last string) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = fmt.Sprint(id)
	}
	if last == "and" && len(ids) > 1 {
		return "machines " + list(words, last)
	}
	return "machine " + list(words, last)
}
