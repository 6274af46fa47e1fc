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

// Level is how urgent something is, with the words that monitoring knows.
type Level string

// The levels, the most urgent first.
const (
	Error   Level = "error"   // clients aren't served
	Warning Level = "warning" // one more loss, or a little more data, and they won't be
	Info    Level = "info"    // something is under way, or left to do
	OK      Level = "ok"      // of a whole cluster: there is neither an error nor a warning
)

// Finding is one thing that people should know.
type Finding struct {
	Level Level `json:"level"`
	// Type is the same for all findings of a kind.
	Type     string    `json:"type"`
	Database int       `json:"bdb_uid,omitempty"`
	Machine  int       `json:"node_uid,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	Text     string    `json:"text"`             // a sentence
	Action   string    `json:"action,omitempty"` // what to do, as a sentence or a command; "": nothing
	// Alerts are those that hold by it.
	Alerts []Raised `json:"-"`
}

// Cluster is what is known of one at a moment.
type Cluster struct {
	Now       time.Time
	Machines  []Machine // by their numbers
	Databases []Database
	// AuthorityEnds is when the certificate of the cluster's authority ends; zero: that isn't known.
	AuthorityEnds time.Time
	// Troubles are sentences about what keeps people from hearing of all this.
	Troubles []string
	// Settings say from which values on something is worth a word; nil: the usual ones.
	Settings Settings
}

// Machine is a computer with a manager.
type Machine struct {
	ID   int
	Zone string
	// Away is for how long its manager hasn't answered; 0: it does. Serving: its databases' servers do.
	Away    time.Duration
	Serving bool
	Leaving bool
	// Problems are servers there that don't run, and why.
	Problems []string
	Version  string // "" while it is away
	// Planned: its manager was told to end a moment ago, as when the machine is started again.
	Planned bool
	// Overcommitted is how many bytes more than it has databases were promised.
	Overcommitted int64
	// Now is how it was when it was last measured; nil: it never was.
	Now *figures.Machine
}

// gone reports whether nothing there answers.
func (m *Machine) gone() bool { return m.Away > 0 && !m.Serving }

// Report returns all that people should know, the most urgent first.
func (c *Cluster) Report() []Finding {
	all := slices.Concat(c.databases(), c.regions(), c.machines(), c.measures(), c.whole())
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(a.Level.rank(), b.Level.rank()) })
	return all
}

func (l Level) rank() int { return slices.Index([]Level{Error, Warning, Info, OK}, l) }

// Worst returns the level of a whole cluster.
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
		away := c.awayWith(d)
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

// mostNamed is how many objects a sentence names.
const mostNamed = 6

// list writes words as people do: a, b and c.
func list(words []string, last string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	if more := len(words) - mostNamed; more > 1 {
		return fmt.Sprintf("%s %s %d more", strings.Join(words[:mostNamed], ", "), last, more)
	}
	return strings.Join(words[:len(words)-1], ", ") + " " + last + " " + words[len(words)-1]
}

// machinesNamed writes "machine 2 or 3" and "machines 2 and 3".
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
