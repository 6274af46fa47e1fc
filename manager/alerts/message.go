package alerts

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
)

// Line is what a message says of one alert.
type Line struct {
	Name     string       `json:"alert"`
	Database int          `json:"bdb_uid,omitempty"`
	Machine  int          `json:"node_uid,omitempty"`
	On       bool         `json:"state"`
	Since    time.Time    `json:"time"` // of On
	Level    health.Level `json:"severity"`
	Text     string       `json:"text"`
	Action   string       `json:"action,omitempty"`
	// Recovering is set in the list of active alerts if the cause has ended.
	Recovering bool `json:"recovering,omitempty"`
}

func (a *Alert) line() Line {
	return Line{Name: a.Name, Database: databaseOf(a), Machine: machineOf(a), On: a.On, Since: a.Since, Level: a.Level, Text: a.Text, Action: a.Action}
}

// mostLines is how many alerts a message has words for.
const mostLines = 100

// composeFor is compose with the cause of an outage as the subject, and with the names and addresses
// of machines.
func composeFor(s *state.State, lines []Line) (subject, text string) {
	subject, text = compose(s.Cluster.Name, lines)
	if cause := outageSubject(s, lines); cause != "" {
		subject = fmt.Sprintf("[%s] %s", events.Line(s.Cluster.Name), cause)
	}
	subject, text = s.WithMachineNames(subject), s.WithMachineNames(text)
	for _, id := range s.MachineIDs() {
		if m := s.Machines[id]; slices.ContainsFunc(lines, func(l Line) bool { return l.Machine == id }) {
			text += events.Line(fmt.Sprintf("Machine %d is %s, at %s.", id, m.Name, m.Address)) + "\n"
		}
	}
	return subject, text
}

// outageSubject names the failed machines and the databases that are unavailable because of them.
// It returns "" if the alerts report no such outage.
func outageSubject(s *state.State, lines []Line) string {
	var down []int
	var unavailable []string
	for _, l := range lines {
		d := s.Databases[l.Database]
		if !l.On || l.Name != events.DatabaseUnserved || d == nil {
			continue
		}
		before := len(down)
		for _, member := range d.Members {
			reported := func(l Line) bool { return l.On && l.Name == events.MachineDown && l.Machine == member.Machine }
			if m := s.Machines[member.Machine]; m != nil && !m.Absent.IsZero() || slices.ContainsFunc(lines, reported) {
				down = append(down, member.Machine)
			}
		}
		if len(down) > before {
			unavailable = append(unavailable, d.Wanted.Name)
		}
	}
	if len(down) == 0 {
		return ""
	}
	return health.Outage(down, unavailable)
}

// compose returns what people read: a line that says the most important thing, and all of it.
func compose(cluster string, lines []Line) (subject, text string) {
	var b strings.Builder
	said := map[string]bool{} // two alerts can have one sentence, as that a database is nearly full and full
	for _, began := range []bool{true, false} {
		for _, l := range lines {
			sentence := events.Line(l.Text)
			if !l.On {
				sentence = "Resolved: " + sentence
			}
			if l.On != began || said[sentence] {
				continue
			}
			if said[sentence] = true; subject == "" {
				subject = sentence
			}
			if len(said) > mostLines {
				continue
			}
			fmt.Fprintf(&b, "%s\n", sentence)
			if l.On && l.Action != "" {
				fmt.Fprintf(&b, "  %s\n", events.Line(l.Action))
			}
			word := "since"
			if !l.On {
				word = "resolved at"
			}
			fmt.Fprintf(&b, "  %s %s UTC\n\n", word, l.Since.UTC().Format(time.DateTime))
		}
	}
	if more := len(said) - mostLines; more > 0 {
		fmt.Fprintf(&b, "And %d more.\n\n", more)
	}
	if more := len(said) - 1; more > 0 {
		subject += fmt.Sprintf(" And %d more.", more)
	}
	fmt.Fprintf(&b, "Cluster: %s. For its current state, run: quorate manager status\n", events.Line(cluster))
	return fmt.Sprintf("[%s] %s", events.Line(cluster), subject), b.String()
}
