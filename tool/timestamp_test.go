package tool

import (
	"io"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // for machines without a zone database
)

// TestTimestamp: the usual spellings are read, and text without exactly one meaning is refused.
func TestTimestamp(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for want, spellings := range map[string][]string{
		"2026-12-26T19:13:25Z": {
			"2026-12-26 20:13:25", " 2026-12-26T20:13:25 ", "2026-12-26  20:13:25", "2026-12-26T20:13:25+01:00",
			"2026-12-26 20:13:25+01:00", "2026-12-26 20:13:25 +01:00", "2026-12-26 20:13:25+0100", "2026-12-26 20:13:25 +0100",
			"2026-12-26 20:13:25+01", "2026-12-26 20:13:25 +01", "2026-12-26 15:43:25 -0330", "2026-12-26 20:13:25 UTC+1",
			"2026-12-26 19:13:25Z", "2026-12-26t19:13:25z", "2026-12-26 19:13:25 utc", "2026-12-26 19:13:25UTC", "2026-12-26 19:13:25 GMT",
			"2026-12-26 20:13:25 CET", "2026-12-26 20:13:25 +0100 CET", "1798312405", "@1798312405", "1798312405000", "20261226T191325Z",
			"Sat Dec 26 19:13:25 UTC 2026", "Sat Dec 26 07:13:25 PM UTC 2026", "Sat 26 Dec 19:13:25 UTC 2026",
			"Sat 26 Dec 2026 07:13:25 PM UTC", "Sat Dec 26 20:13:25 CET 2026", "Sat, 26 Dec 2026 19:13:25 +0000", "26 Dec 2026 20:13:25.000",
		},
		"2026-12-26T19:13:25.5Z": {"2026-12-26 19:13:25.5 UTC", "2026-12-26 20:13:25,5", "1798312405.5", "1798312405500"},
		"2026-12-06T08:03:00Z":   {"2026-12-06 9:03", "2026-12-06T09:03", "2026-12-06 09:03+01", "Sun Dec  6 08:03:00 UTC 2026"},
		"2026-10-25T00:30:00Z":   {"2026-10-25 02:30 CEST", "2026-10-25T02:30:00+02:00"},
		"2026-10-25T01:30:00Z":   {"2026-10-25 02:30 CET"},
		"2026-10-25T02:00:00Z":   {"2026-10-25 03:00"},
	} {
		for _, text := range spellings {
			if at, err := parseTimestampIn(text, berlin); err != nil || at.UTC().Format(time.RFC3339Nano) != want {
				t.Errorf("%q: %v, %v, want %s", text, at, err, want)
			}
		}
	}
	for want, spellings := range map[string][]string{
		"is empty":       {"", " \t"},
		"occurs twice":   {"2026-10-25 02:00", "2026-10-25 02:59:59"},
		"does not exist": {"2026-03-29 02:00"},
		"2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00": {"2026-10-25 02:30"},
		"2026-03-29T02:30:00+01:00 or 2026-03-29T02:30:00+02:00": {"2026-03-29 02:30"},
		"cannot resolve the time zone":                           {"2026-12-26 20:13 CST", "2026-12-26 20:13 CEST", "Sat Dec 26 19:13:25 IST 2026"},
		"invalid time": {"yesterday", "2026-13-01 00:00", "2026-12-26", "14:03", "0", "20261226", "202612261913", "20261226191325",
			"2026-12-26 14:03-15:00", "2026-12-26 14:03 +01:60", "1960-01-01 00:00"},
	} {
		for _, text := range spellings {
			if at, err := parseTimestampIn(text, berlin); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v, %v, want the error %q", text, at, err, want)
			}
		}
	}
}

// TestDumpEmptyLimit: an empty --since or --until causes a warning, and an absent one does not.
func TestDumpEmptyLimit(t *testing.T) {
	for _, name := range []string{"--since", "--until"} {
		f := newTestCall(io.Discard)
		a := archiveOf(f)
		if err := parse(f, []string{"--archive", t.TempDir(), name, ""}); err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		_ = a.dump(t.Context(), -1, 0, 0, nil, &said) // the directory has no archive
		if !strings.Contains(said.String(), name+" is empty") || strings.Count(said.String(), "Warning") != 1 {
			t.Errorf("%s: %q", name, said.String())
		}
	}
}
