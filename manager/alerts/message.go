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

// Line is one alert in a message or an API response.
type Line struct {
	Name     string       `json:"alert"`
	Database int          `json:"bdb_uid,omitempty"`
	Machine  int          `json:"node_uid,omitempty"`
	On       bool         `json:"state"`
	Since    time.Time    `json:"time"` // when On last changed
	Level    health.Level `json:"severity"`
	Text     string       `json:"text"`
	Action   string       `json:"action,omitempty"`
	// Recovering is set in the list of active alerts if the cause has ended.
	Recovering bool `json:"recovering,omitempty"`
}

func (a *Alert) line() Line {
	return Line{Name: a.Name, Database: databaseOf(a), Machine: machineOf(a), On: a.On, Since: a.Since, Level: a.Level, Text: a.Text, Action: a.Action}
}

// maxLines limits the alerts that a message's text lists. The rest are only counted.
const maxLines = 100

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

// compose formats the subject and body of a message. Active alerts precede resolved ones, and the
// first alert becomes the subject.
func compose(cluster string, lines []Line) (subject, text string) {
	var b strings.Builder
	// Two alerts can share a sentence, such as those for a nearly full and a full database.
	said := map[string]bool{}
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
			if len(said) > maxLines {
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
	if more := len(said) - maxLines; more > 0 {
		fmt.Fprintf(&b, "And %d more.\n\n", more)
	}
	if more := len(said) - 1; more > 0 {
		subject += fmt.Sprintf(" And %d more.", more)
	}
	fmt.Fprintf(&b, "Cluster: %s. For its current state, run: quorate manager status\n", events.Line(cluster))
	return fmt.Sprintf("[%s] %s", events.Line(cluster), subject), b.String()
}
