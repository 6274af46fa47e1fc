package events

import "testing"

// TestOf: each type has a severity, jobs have theirs by how they end, and what another release has noted is taken as it is.
func TestOf(t *testing.T) {
	for name, want := range map[string]struct {
		severity Severity
		known    bool
		said     string // of "db-1"
	}{
		"bdb_creation_failed": {Error, true, "database creation failed: db-1"},
		"node_failed":         {Warning, true, "db-1"},
		"backup_started":      {Info, true, "db-1"},
		"backup_failed":       {Error, true, "db-1"},
		"of_another_release":  {Info, false, "db-1"},
		"_failed":             {Info, false, "db-1"},
	} {
		got, known := Of(name)
		if got.Severity != want.severity || known != want.known || got.Say("db-1") != want.said || got.Say("") != got.Text {
			t.Errorf("%s: %+v %v, %q", name, got, known, got.Say("db-1"))
		}
	}
	ready, _ := Of("bdb_ready")
	for _, noted := range []string{"db-1", "the database is as it is wanted: db-1", ready.Say("db-1")} { // by earlier releases, and by this one
		if got := ready.Sentence(noted); got != "the database is ready: db-1" {
			t.Errorf("%q is read as %q", noted, got)
		}
	}
	if len(Names()) < 60 {
		t.Errorf("only %d types are declared", len(Names()))
	}
}

// TestLine: nobody's name begins a line of a log, or moves the cursor of who reads it.
func TestLine(t *testing.T) {
	for text, want := range map[string]string{
		`<b>"München"</b>`:           `<b>"München"</b>`,
		"a\r\n2030 [ERROR] forged":   `a\r\n2030 [ERROR] forged`,
		"\x1b[31mred \u202e\xff end": `\x1b[31mred \u202e\xff end`,
	} {
		if got := Line(text); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}
