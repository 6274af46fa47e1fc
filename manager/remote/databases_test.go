package remote

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestSlips: what an unset variable leaves of a command opens no database, and isn't taken for a change.
func TestSlips(t *testing.T) {
	for _, one := range []struct {
		field string
		value any
		want  string
	}{
		{ClientPassword, "", "--no-client-password"}, {ClientPassword, json.RawMessage("null"), "null is not allowed"}, {"replication", json.RawMessage("null"), "null is not allowed"},
		{ClientPassword, NoPassword, ""}, {ClientPassword, "secret", ""}, {ClientPassword, "p\xe4ss", "UTF-8"}, {"tls_certificate", "", ""}, {"port", 0, ""},
	} {
		err := checkFields(map[string]any{one.field: one.value})
		if (err == nil) != (one.want == "") || err != nil && !strings.Contains(err.Error(), one.want) {
			t.Errorf("%s %v: %v, want %q", one.field, one.value, err, one.want)
		}
	}
}

// TestValue: what is typed for a field is JSON if it can be, but for a password of digits.
func TestValue(t *testing.T) {
	for _, one := range []struct {
		field, text string
		want        any
	}{
		{"port", "12000", json.RawMessage("12000")}, {"name", "a b", "a b"}, {"name", "", ""}, {"tags", `[{"key":"a"}]`, json.RawMessage(`[{"key":"a"}]`)},
		{ClientPassword, "4711", "4711"}, {ClientPassword, "true", "true"}, {ClientPassword, "", ""}, {ClientPassword, `""`, NoPassword}, {ClientPassword, "null", json.RawMessage("null")},
	} {
		if got := Value(one.field, one.text); !reflect.DeepEqual(got, one.want) {
			t.Errorf("%s=%s: %#v, want %#v", one.field, one.text, got, one.want)
		}
	}
}

// TestDatabases: the table says how much data a database has, what its clients do, and whether it is served.
func TestDatabases(t *testing.T) {
	database := func(id int, name string) *Database {
		return &Database{ID: id, Name: name, Status: "active", Limit: 100 << 20}
	}
	v := &View{Nodes: map[int]*Node{1: {Status: "active"}, 2: {Status: "down"}}, Databases: []*Database{database(1, "full"), database(2, "away")},
		Shards: []*Shard{{Database: 1, Node: "1", Role: "master", Memory: 98 << 20}, {Database: 1, Node: "3", Role: "slave", Memory: 98 << 20}, {Database: 2, Node: "2", Role: "slave"}}}
	v.Traffic = map[string]*Traffic{"1": {Clients: 3, Commands: 1200.4}}
	rows := v.databases(&Filter{Ours: true}).Rows
	if now := strings.Join(rows[0][len(rows[0])-3:], " "); now != "98MB/100MB 3 1200" || rows[1][3] != "not-served" || rows[1][len(rows[1])-1] != "-" {
		t.Errorf("%q", rows)
	}
}

// TestSentences: what to do follows what is wrong, and nothing in it can act on the terminal.
func TestSentences(t *testing.T) {
	var h Health
	text := `{"findings":[{"text":"a is full.","action":"quorate manager database change a --memory"},{"text":"Machine 2\u001b[2J is down.","action":"Start it."},{"text":"b."}]}`
	if err := json.Unmarshal([]byte(text), &h); err != nil {
		t.Fatal(err)
	}
	want := []string{"a is full: quorate manager database change a --memory", `Machine 2\x1b[2J is down. Start it.`, "b."}
	if got := h.Sentences(); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestUnavailableWithAllMachinesUp(t *testing.T) {
	v := &View{Databases: []*Database{{ID: 1, Status: "active", Available: new(bool)}}}
	var out strings.Builder
	if err := v.Write(&out, Filter{Issues: true}); err != nil || !strings.Contains(out.String(), "not-served") {
		t.Errorf("got %s, %v", &out, err)
	}
}
