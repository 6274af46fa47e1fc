package requests

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/state"
)

// TestChanged: each field that can change is in the log, and no secret.
func TestChanged(t *testing.T) {
	fixed := []string{"Port", "AnyPort", "Adopted", "Cluster"}
	values := map[reflect.Type]any{
		reflect.TypeFor[[]string](): []string{"secret"}, reflect.TypeFor[[]state.Save](): []state.Save{{Seconds: 60, Writes: 1}},
		reflect.TypeFor[[]state.Grant](): []state.Grant{{Role: 4, ACL: 2}},
		reflect.TypeFor[[]state.Tag]():   []state.Tag{{Key: "team", Value: "shop"}}, reflect.TypeFor[*state.Identity](): &state.Identity{Certificate: "c", Key: "secret"},
		reflect.TypeFor[map[string]string](): map[string]string{"notify-keyspace-events": "KEA"},
		reflect.TypeFor[state.Region]():      state.Region{Name: "eu", Secret: "secret"},
		reflect.TypeFor[string]():            "x", reflect.TypeFor[bool](): true, reflect.TypeFor[int](): 7, reflect.TypeFor[int64](): int64(1 << 30),
	}
	of := reflect.TypeFor[state.Wanted]()
	for i := range of.NumField() {
		var was, is state.Wanted
		f := of.Field(i)
		reflect.ValueOf(&is).Elem().Field(i).Set(reflect.ValueOf(values[f.Type]))
		if text := describeChanges(&was, &is); text == "" != slices.Contains(fixed, f.Name) || strings.Contains(text, "secret") {
			t.Errorf("a change of %s is %q in the log", f.Name, text)
		}
	}
	const want = "memory_size 2GB, was 1GB; password removed"
	if got := describeChanges(&state.Wanted{Size: 1 << 30, Passwords: []string{"a"}}, &state.Wanted{Size: 2 << 30}); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
