package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
)

// span is the time of a fault.
type span struct {
	name     string
	from, to int64 // to is 0 if the run ended in it

	haltedFrom, haltedTo int64 // when no node was running; both 0 if there was no such time
}

// Outage is the longest time during a fault in which nobody got an answer about one part of the keys.
type Outage = time.Duration

// parts is into how many runs of slots the keys are divided for this: more than there are groups, so that a group
// without a leader shows.
const parts = 3

// outages returns the longest time without an acknowledged operation for each fault, by its name. The time goes on after the
// fault until there is an answer, and counts for the fault in which it began.
func outages(ops []Op, spans []span) map[string][]Outage {
	acks := make([][]int64, parts)
	for _, o := range ops {
		if key, _, _ := strings.Cut(o.Steps[0].Key, " "); o.Outcome == OK && o.Client >= 0 {
			part := int(hashslot.Of([]byte(key))) * parts / hashslot.Count
			acks[part] = append(acks[part], o.Return)
		}
	}
	out := map[string][]Outage{}
	for _, s := range spans {
		longest := int64(0)
		for _, at := range acks {
			slices.Sort(at)
			i, _ := slices.BinarySearch(at, s.from-int64(200*time.Millisecond)) // the last answer before it
			for i++; i < len(at) && at[i-1] < s.to; i++ {
				longest = max(longest, at[i]-at[i-1])
			}
		}
		if longest > 0 {
			out[s.name] = append(out[s.name], Outage(longest))
		}
	}
	return out
}

// appendResult adds a line to a file of results.
func appendResult(path string, r Result) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(r), f.Close())
}

// summarize prints the tables of figures.txt from a file of results.
func summarize(path string, w io.Writer) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	runs, seconds, ok, failed, unknown, anomalies := 0, 0.0, 0, 0, 0, 0
	all := map[string][]Outage{}
	type count struct{ runs, failed int }
	made, what := map[string]count{}, []string{}
	for dec := json.NewDecoder(f); ; {
		var r Result
		if err := dec.Decode(&r); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if r.Invalid {
			continue
		}
		runs++
		seconds += r.Seconds
		ok, failed, unknown = ok+r.OK, failed+r.Failed, unknown+r.Unknown
		c := made[r.Made]
		c.runs++
		if r.Anomaly != "" {
			anomalies++
			c.failed++
			first, _, _ := strings.Cut(r.Anomaly, "\n")
			what = append(what, fmt.Sprintf("- %s: %s\n", r.Plan, first))
		}
		made[r.Made] = c
		for name, list := range r.Outages {
			if strings.Contains(name, "+") {
				name = "two at once"
			}
			all[name] = append(all[name], list...)
		}
	}
	fmt.Fprintf(w, "| runs | hours | acknowledged | not executed | unknown | runs that failed |\n|---|---|---|---|---|---|\n| %d | %.2f | %d | %d | %d | %d |\n\n",
		runs, seconds/3600, ok, failed, unknown, anomalies)
	fmt.Fprint(w, "| nodes made by | runs | runs that failed |\n|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(made)) {
		fmt.Fprintf(w, "| %s | %d | %d |\n", name, made[name].runs, made[name].failed)
	}
	fmt.Fprintf(w, "\n%s\n", strings.Join(what, ""))
	fmt.Fprint(w, "| fault | times | median ms | p99 ms | longest ms |\n|---|---|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		l := all[name]
		slices.Sort(l)
		fmt.Fprintf(w, "| %s | %d | %d | %d | %d |\n", name, len(l), l[len(l)/2].Milliseconds(), l[len(l)*99/100].Milliseconds(), l[len(l)-1].Milliseconds())
	}
	return nil
}
