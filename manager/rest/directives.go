package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Clients may change two settings with CONFIG SET, so the database itself holds their values. The
// manager applies a requested value once, and reads the current one from the database. Keeping them
// in the desired state instead would silently undo a client's change.

const (
	eventsField  = "notify_keyspace_events"
	slowlogField = "slowlog_log_slower_than"
)

func directiveOf(field string) string { return strings.ReplaceAll(field, "_", "-") }

// setDirective records a value without modifying the map, which the stored state shares.
func (w *draft) setDirective(field, value string) {
	all := map[string]string{}
	maps.Copy(all, w.Directives)
	all[directiveOf(field)] = value
	w.Directives = all
}

func readEventClasses(w *draft, text json.RawMessage) error {
	const valid = "KEAg$lshzxetdmn"
	var classes string
	if err := unmarshal(text, &classes); err != nil {
		return err
	}
	if len(classes) > 64 || strings.Trim(classes, valid) != "" {
		return fmt.Errorf("%.40q may contain only the characters %s", classes, valid)
	}
	w.setDirective(eventsField, classes)
	return nil
}

func readSlowlogThreshold(w *draft, text json.RawMessage) error {
	var micros int64
	if err := unmarshal(text, &micros); err != nil {
		return err
	}
	if micros < -1 {
		return fmt.Errorf("%d must be a number of microseconds, or -1 to disable the slow log", micros)
	}
	w.setDirective(slowlogField, strconv.FormatInt(micros, 10))
	return nil
}

// directives returns the current values of both fields. They are null if no server responds.
func (a *api) directives(r *request, d *state.Database) map[string]any {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	names, values := []string{directiveOf(eventsField), directiveOf(slowlogField)}, map[string]string{}
	for _, at := range a.m.Operator().Reachable(d) {
		if !at.Joined {
			continue
		}
		replies, err := a.m.Operator().Command(ctx, r.s, d, at, []any{"CONFIG", "GET", names[0]}, []any{"CONFIG", "GET", names[1]})
		if err != nil {
			continue
		}
		for _, reply := range replies { // formatted as "[name value]"
			name, value, _ := strings.Cut(strings.Trim(reply, "[]"), " ")
			values[name] = value
		}
		break
	}
	maps.Copy(values, d.Wanted.Directives)
	all := map[string]any{eventsField: nil, slowlogField: nil}
	if classes, known := values[names[0]]; known {
		all[eventsField] = classes
	}
	if micros, err := strconv.ParseInt(values[names[1]], 10, 64); err == nil {
		all[slowlogField] = micros
	}
	return all
}
