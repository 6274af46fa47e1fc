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

// This file logs changes of shard primaries, which follow failures and rebalancing. Flapping
// primaries would flood the cluster log, so events are rate-limited per database, and each lists
// the differences from the previous one.

// primariesEvery is the minimum interval between two such events for one database.
const primariesEvery = 10 * time.Minute

// primariesField prefixes the state fields that hold each database's primaries.
const primariesField = "primaries:"

// primaries records the machine of each shard's primary, keyed by the shard's slot ranges.
type primaries struct {
	Led   map[string]int `json:"led"`
	Noted time.Time      `json:"noted,omitzero"`
}

// leading returns the machines of the live primaries by database ID and slot ranges.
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

// compare returns the record to store and the text to log, if any. The record is nil if nothing has
// changed or the rate limit applies.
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
	case divided: // resharded: the primaries of new shards have not moved
		return &primaries{Led: led, Noted: p.Noted}, ""
	case moved == nil || now.Sub(p.Noted) < primariesEvery:
		return nil, ""
	}
	if more := len(moved) - 6; more > 1 {
		moved = append(moved[:6], fmt.Sprintf("and %d more", more))
	}
	all := maps.Clone(p.Led)
	maps.Copy(all, led) // keep the shards that currently have no primary
	return &primaries{Led: all, Noted: now.UTC().Truncate(time.Second)}, strings.Join(moved, "; ")
}
