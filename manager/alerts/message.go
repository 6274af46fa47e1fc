package alerts

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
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
}

func (a *Alert) line() Line {
	return Line{Name: a.Name, Database: databaseOf(a), Machine: machineOf(a), On: a.On, Since: a.Since, Level: a.Level, Text: a.Text, Action: a.Action}
}

// mostLines is how many alerts a message has words for.
const mostLines = 100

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
