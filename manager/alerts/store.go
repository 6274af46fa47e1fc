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

// All that is here is in fields of the system database of its own, which managers of earlier releases keep as they are.

// Cluster is where alerts are kept.
type Cluster interface {
	// Change edits the state, and returns the new one when it is stored. Without events, not even an empty list, there is nothing to change.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Alert is one that holds or has held lately.
type Alert struct {
	Name   string `json:"name"`             // see health.Alerts
	Object int    `json:"object,omitempty"` // number of the machine or database; 0: the cluster
	On     bool   `json:"on"`
	// Since is when On has changed.
	Since    time.Time    `json:"since"`
	Level    health.Level `json:"level"`
	Text     string       `json:"text"` // the sentence with which it began
	Action   string       `json:"action,omitempty"`
	Value    float64      `json:"value,omitempty"` // likewise
	Limit    float64      `json:"limit,omitempty"` // the threshold then
	Returned int          `json:"returned,omitempty"`
	// Told is what the ways of telling people have said last of it: see deliver.go.
	Told map[string]bool `json:"told,omitempty"`
}

// alertField begins the names of fields with alerts.
const alertField = "alert:"

func fieldOf(name string, object int) string { return alertField + name + "-" + strconv.Itoa(object) }

func (a *Alert) field() string { return fieldOf(a.Name, a.Object) }

// Type returns what kind of alert it is, nil if only later releases know that.
func (a *Alert) Type() *health.Alert {
	if a.Name == quorumLost.Name {
		return quorumLost
	}
	return health.AlertNamed(a.Name)
}

// Stored returns the alerts of a state, by their fields.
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

// sorted returns alerts so that those of an object are together, the worst first.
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

// forget deletes what is left of databases that are gone.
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
