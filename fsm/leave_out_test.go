package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// entryOfLines returns an entry with these annotations and commands.
func entryOfLines(lines ...string) []byte {
	entry := AppendHeader(nil, Header{Rules: rules.Newest, Time: 1})
	for _, line := range lines {
		if line[0] == '#' {
			entry = append(entry, line+"\r\n"...)
		} else {
			entry = appendCommand(entry, bytes.Fields([]byte(line)))
		}
	}
	return entry
}

func TestLeaveOut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, entry string
		number      int
		want        string // Empty if it is refused.
	}{
		{"command", "SET a 1;SELECT 2;#slots 1 2;MSET b 1 c 1;SET d 1", 2, "SET a 1;SELECT 2;SET d 1"},
		{"transaction", "#watch 4;MULTI;SET a 1;SELECT 2;SET b 1;EXEC;SET c 1", 1, "SELECT 2;SET c 1"},
		{"cross-shard transaction", "MULTI;#join x;#run;SET a 1;SELECT 2;SET b 1;EXEC;SET c 1", 1,
			"MULTI;#join x;#run;SELECT 2;EXEC;SET c 1"},
		{"script while all shards are held", "#held 7;EVAL return 0;SET a 1", 1, "SET a 1"},
		{"flush of all shards", "#held 7;FLUSHALL", 1, ""},
		{"write-back", "MULTI;#back x 1;SET a 1;EXEC", 1, ""},
		{"replication stream", "MULTI;#stream a b c d e f;EVAL return 0;EXEC", 1, ""},
		{"limit", "#allowance 100;SET a 1", 1, ""},
		{"no such operation", "SET a 1", 2, ""},
	} {
		entry := entryOfLines(strings.Split(c.entry, ";")...)
		p, err := LeaveOut(5, entry, c.number)
		if c.want == "" {
			if err == nil || strings.Contains(err.Error(), "no such") != strings.Contains(c.name, "no such") {
				t.Errorf("%s: %v", c.name, err)
			}
			continue
		}
		list, want := []Poison{p}, entryOfLines(strings.Split(c.want, ";")...)
		if got := Amend(list, 5, entry); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %q, %v", c.name, got, err)
		}
		if !bytes.Equal(Amend(list, 5, want), want) || !bytes.Equal(Amend(list, 6, entry), entry) {
			t.Errorf("%s: an amended or unrelated entry has changed", c.name)
		}
	}
}

// TestAmendedEntriesAgree checks that a replica with the decision, and one that has received the amended
// entry, run the same operations and get the same digest.
func TestAmendedEntriesAgree(t *testing.T) {
	t.Parallel()
	entry := entryOfLines("SET a 1", "MULTI", "SET b 1", "SET c 1", "EXEC", "SET d 1", "SET e 1")
	var list []Poison
	for range 2 {
		p, err := LeaveOut(1, Amend(list, 1, entry), 2)
		if list = append(list, p); err != nil {
			t.Fatal(err)
		}
	}
	var traced []int
	decided := New(Options{Databases: 1, Skip: list, Trace: func(n int) { traced = append(traced, n) }})
	later := New(Options{Databases: 1})
	defer decided.Drop()
	defer later.Drop()
	if err := decided.Apply(1, entry, nil); err != nil {
		t.Fatal(err)
	}
	if err := later.Apply(1, entryOfLines("SET a 1", "SET e 1"), nil); err != nil {
		t.Fatal(err)
	}
	if decided.Chain() != later.Chain() || decided.Keyspace().Len() != 2 || !slices.Equal(traced, []int{1, 2}) {
		t.Errorf("digests %x and %x, %d keys, operations %v", decided.Chain(), later.Chain(), decided.Keyspace().Len(), traced)
	}
}
