package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// readEquivalent returns the reasons of the mutations that do not change behavior, by their IDs.
func readEquivalent(path string) (map[string]string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	reasons := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		id, reason, _ := strings.Cut(line, " ")
		if reason == "" {
			return nil, fmt.Errorf("%s: %s needs a reason", path, id)
		}
		reasons[id] = reason
	}
	return reasons, nil
}

// report describes the results of a finished search.
func (s *search) report(equivalent map[string]string) string {
	var caughtBy, survived, unreached, harmless, misjudged []string
	timeouts := 0
	for _, m := range slices.SortedFunc(slices.Values(s.mutations), func(a, b *mutation) int {
		return cmp.Or(strings.Compare(a.file.name, b.file.name), a.order-b.order)
	}) {
		catchers, reaching := s.with(caught, m), s.reaching(m)
		switch {
		case catchers != nil:
			caughtBy = append(caughtBy, fmt.Sprintf("%v\n      by %v", m, catchers[0]))
			if s.journal.get(catchers[0], m.id).TimedOut {
				timeouts++
			}
			if equivalent[m.id] != "" {
				misjudged = append(misjudged, m.id)
			}
		case equivalent[m.id] != "":
			harmless = append(harmless, fmt.Sprintf("%v\n      %s", m, equivalent[m.id]))
		case reaching == nil:
			unreached = append(unreached, m.String())
		default:
			text := fmt.Sprintf("%v\n      tests that reach it: %d, such as %v", m, len(reaching), reaching[0])
			if doubtful := s.with(unconfirmed, m); doubtful != nil {
				text += fmt.Sprintf("\n      unconfirmed failures: %v", doubtful)
			}
			survived = append(survived, text)
		}
	}
	var out strings.Builder
	section(&out, "Caught", caughtBy)
	section(&out, "Tests that skipped themselves", s.where(func(t *test) bool { return s.journal.get(t, "").Verdict == skipped }))
	section(&out, "Tests that fail without mutations, and were not used", s.broken())
	section(&out, "Listed as equivalent", harmless)
	section(&out, "Listed as equivalent, but caught", misjudged)
	section(&out, "Reached by no test", unreached)
	section(&out, "Reached, but noticed by no test", survived)
	relevant := len(s.mutations) - len(harmless)
	fmt.Fprintf(&out, "\nCaught %d of %d mutations that are not listed as equivalent", len(caughtBy), relevant)
	if relevant > 0 {
		fmt.Fprintf(&out, " (%d%%), %d of them by a timeout", 100*len(caughtBy)/relevant, timeouts)
	}
	return out.String() + ".\n"
}

// section writes a list with its title, unless it is empty.
func section[T any](out io.Writer, title string, items []T) {
	if len(items) > 0 {
		fmt.Fprintf(out, "\n%s (%d):\n", title, len(items))
	}
	for _, item := range items {
		fmt.Fprintf(out, "  %v\n", item)
	}
}

// stepInterval is the shortest time between two lines about the progress of a pass.
const stepInterval = 30 * time.Second

// A progress prints lines with the elapsed time. It is safe for concurrent use.
type progress struct {
	out   io.Writer
	began time.Time

	mu       sync.Mutex
	lastStep time.Time
}

func (p *progress) printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.out, "%7v  %s\n", time.Since(p.began).Round(time.Second), fmt.Sprintf(format, args...))
}

// step reports how much of a pass is done, occasionally and at its end.
func (p *progress) step(pass string, done, total int) {
	p.mu.Lock()
	due := done == total || time.Since(p.lastStep) > stepInterval
	if due {
		p.lastStep = time.Now()
	}
	p.mu.Unlock()
	if due {
		p.printf("%s: %d/%d", pass, done, total)
	}
}
