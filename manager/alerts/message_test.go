package alerts

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
)

func TestMessageNamesTheCause(t *testing.T) {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	s.Machines = map[int]*state.Machine{1: {Name: "re1", Address: "127.0.0.11"}, 2: {Name: "re2"}}
	var lines []Line
	for id := 1; id <= 4; id++ {
		s.Databases[id] = &state.Database{ID: id, Members: []*state.Member{{Machine: 1}}}
		lines = append(lines, Line{Name: events.DatabaseUnserved, Database: id, On: true, Text: "db is unavailable.", Action: "Restart machine 1 or 2."})
	}
	lines = append(lines, Line{Name: events.MachineDown, Machine: 1, On: true, Text: "Machine 1 has been down since 03:11 UTC."})
	subject, text := composeFor(s, lines)
	if subject != "[cluster.local] re1 is down: 4 databases are unavailable." {
		t.Errorf("the subject is %q", subject)
	}
	for _, want := range []string{"re1 has been down", "Restart re1 or re2.", "127.0.0.11"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
	s.Machines[2].Name = "re1"
	if subject, _ := composeFor(s, lines); !strings.Contains(subject, "Machine 1 is down") {
		t.Errorf("with an ambiguous host name, the subject is %q", subject)
	}
}
