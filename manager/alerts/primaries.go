package alerts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/manager/system"
)

// Shards are led from elsewhere after each failure, and whenever somebody or the servers themselves balance them. The log has that, too, but a database that
// is passed to and fro would fill it: so it gets one event in some minutes, which says what is different since the last one.

// primariesEvery is how often the log hears of one database.
const primariesEvery = 10 * time.Minute

// primariesField begins the names of fields that say from where a database's shards are led.
const primariesField = "primaries:"

// primaries are the machines that lead the shards of a database, by their slots.
type primaries struct {
	Led   map[string]int `json:"led"`
	Noted time.Time      `json:"noted,omitzero"`
}

// leading returns them as far as somebody leads.
func leading(now *survey.Survey) map[int]map[string]int {
	all := map[int]map[string]int{}
	for _, one := range now.Shards {
		if one.Leads && one.Up {
			if all[one.Database] == nil {
				all[one.Database] = map[string]int{}
			}
			all[one.Database][one.Slots] = one.Machine
		}
	}
	return all
}

func (w *Watcher) notePrimaries(ctx context.Context, now *survey.Survey) error {
	led, at := leading(now), time.Now()
	edit := func(s *state.State) ([]system.Event, error) {
		changed, happened := false, []system.Event{}
		for _, id := range s.DatabaseIDs() {
			was, name := primaries{}, primariesField+strconv.Itoa(id)
			s.Other(name, &was)
			is, text := was.compare(led[id], at)
			if is == nil {
				continue
			}
			changed = true
			if text != "" {
				happened = append(happened, system.Event{Type: events.PrimaryMoved, Database: id, Text: s.Databases[id].Wanted.Name + ": " + text})
			}
			if err := s.SetOther(name, is); err != nil {
				return nil, err
			}
		}
		if !changed {
			return nil, nil
		}
		return happened, nil
	}
	_, err := w.Cluster.Change(ctx, "", edit)
	return err
}

// compare returns what is to be known from now on, nil if that is as it was or has to wait, and what the log gets, "" for nothing.
func (p *primaries) compare(led map[string]int, now time.Time) (is *primaries, text string) {
	if len(led) == 0 {
		return nil, ""
	}
	var moved []string
	divided := false
	for _, slots := range slices.Sorted(maps.Keys(led)) {
		before, known := p.Led[slots]
		divided = divided || !known
		if known && before != led[slots] {
			moved = append(moved, fmt.Sprintf("the primary of slots %.60s moved from node %d to node %d", slots, before, led[slots]))
		}
	}
	switch {
	case divided: // into other shards, which are led from where they came to be
		return &primaries{Led: led, Noted: p.Noted}, ""
	case moved == nil || now.Sub(p.Noted) < primariesEvery:
		return nil, ""
	}
	if more := len(moved) - 6; more > 1 {
		moved = append(moved[:6], fmt.Sprintf("and %d more", more))
	}
	all := maps.Clone(p.Led)
	maps.Copy(all, led) // nobody may lead the others for a moment
	return &primaries{Led: all, Noted: now.UTC().Truncate(time.Second)}, strings.Join(moved, "; ")
}
