package alerts

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Alerts, such as that of a failed machine, are kept in the cluster's replicated state, so that a
// new leading manager knows which are active and which have been sent. This package stores its data
// in separate fields of the system database (State.Others), which managers of earlier releases
// preserve.

// Cluster is where alerts are kept.
type Cluster interface {
	// Change commits an edit and returns the new state. If edit returns nil events, nothing is
	// stored; an empty slice stores the edit without an event.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Alert is an active or recently resolved alert.
type Alert struct {
	Name   string `json:"name"`             // see health.Alerts
	Object int    `json:"object,omitempty"` // the ID of the machine or database; 0: the cluster
	On     bool   `json:"on"`
	// Since is when On last changed.
	Since    time.Time    `json:"since"`
	Level    health.Level `json:"level"`
	Text     string       `json:"text"` // the description when the alert was raised
	Action   string       `json:"action,omitempty"`
	Value    float64      `json:"value,omitempty"`    // the measurement at that time
	Limit    float64      `json:"limit,omitempty"`    // the threshold at that time
	Returned int          `json:"returned,omitempty"` // recent recurrences; they delay resolution
	// Told maps each channel to the value of On that it last announced. See deliver.go.
	Told map[string]bool `json:"told,omitempty"`
}

// alertField prefixes the state fields that hold alerts.
const alertField = "alert:"

func fieldOf(name string, object int) string { return alertField + name + "-" + strconv.Itoa(object) }

func (a *Alert) field() string { return fieldOf(a.Name, a.Object) }

// Type returns the alert's definition, or nil if the alert comes from a later release.
func (a *Alert) Type() *health.Alert {
	if a.Name == quorumLost.Name {
		return quorumLost
	}
	return health.AlertNamed(a.Name)
}

// Stored returns the alerts in a state, keyed by field name.
func Stored(s *state.State) map[string]*Alert {
	all := map[string]*Alert{}
	for name, text := range s.Others {
		a := &Alert{}
		if strings.HasPrefix(name, alertField) && json.Unmarshal(text, a) == nil && a.Type() != nil {
			all[name] = a
		}
	}
	return all
}

// sorted orders alerts by descending severity, then by field name. A lost quorum comes first.
func sorted(all map[string]*Alert) []*Alert {
	return slices.SortedStableFunc(maps.Values(all), func(a, b *Alert) int {
		if first := a.Name == quorumLost.Name; first != (b.Name == quorumLost.Name) { // the cause of the others
			if first {
				return -1
			}
			return 1
		}
		order := []health.Level{health.Error, health.Warning, health.Info}
		if n := slices.Index(order, a.Level) - slices.Index(order, b.Level); n != 0 {
			return n
		}
		return strings.Compare(a.field(), b.field())
	})
}

// forget removes the alert settings and recorded primaries of deleted databases.
func forget(s *state.State) (changed bool) {
	for name := range s.Others {
		for _, begin := range []string{settingsField, primariesField} {
			id, err := strconv.Atoi(strings.TrimPrefix(name, begin))
			if strings.HasPrefix(name, begin) && err == nil && id != 0 && s.Databases[id] == nil {
				changed = true
				s.Others = maps.Clone(s.Others)
				delete(s.Others, name)
			}
		}
	}
	return changed
}

func sortedKeys[V any](all map[string]V) []string { return slices.Sorted(maps.Keys(all)) }
