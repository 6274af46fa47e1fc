package security

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/command"
)

// TestDatabases has the rules of Valkey's tests: what they are written as, and whether GET is allowed in the databases 0 to 3.
func TestDatabases(t *testing.T) {
	set := few()
	for _, c := range []struct{ rules, words, allowed string }{
		{"+get ~*", "~* resetchannels -@all +get", "0123"},
		{"+get ~* db=1,0,1", "~* resetchannels db=0,1 -@all +get", "01"},
		{"+get ~* db=0 db=2", "~* resetchannels db=2 -@all +get", "2"},
		{"+get ~* db=0 resetdbs", "~* resetchannels resetdbs -@all +get", ""},
		{"+get ~* RESETDBS ALLDBS", "~* resetchannels -@all +get", "0123"},
		{"(+get ~* DB=3) (+get ~* db=1)", "resetchannels -@all (~* resetchannels db=3 -@all +get) (~* resetchannels db=1 -@all +get)", "13"},
	} {
		r := NewRules(set, false)
		for _, rule := range splitRules(c.rules) {
			if err := r.Apply(rule); err != nil {
				t.Fatalf("%s: %v", rule, err)
			}
		}
		if got := r.Permissions(); got != c.words {
			t.Errorf("%s is written as %q, want %q", c.rules, got, c.words)
		}
		again, err := ParsePermissions(set, r.Permissions())
		if err != nil {
			t.Fatal(err)
		}
		args := [][]byte{[]byte("get"), []byte("k")}
		allowed := ""
		for db := range 4 {
			d := r.Check(set.Find(args), args, db)
			if d.Reason == Allowed {
				allowed += string(rune('0' + db))
			}
			if again.Check(set.Find(args), args, db) != d {
				t.Errorf("%s: read back it isn't %v in database %d", c.rules, d, db)
			}
		}
		if limits := strings.Contains(c.words, "db"); allowed != c.allowed || r.LimitsDatabases() != limits || LimitsDatabases(r.String()) != limits {
			t.Errorf("%s allows %q, want %q", c.rules, allowed, c.allowed)
		}
	}
	for rule, want := range map[string]error{"db=": errSyntax, "db=x": errSyntax, "db=0,,1": errSyntax, "db=,1": errSyntax, "db=1,": errSyntax, "db=-1": errDatabase, "db=12345678987654321": errDatabase,
		"db=99999999999999999999": errDatabase} {
		if err := NewRules(set, false).Apply(rule); err != want {
			t.Errorf("%s: %v, want %v", rule, err, want)
		}
	}
}

// splitRules splits rules at blanks outside parentheses.
func splitRules(text string) (all []string) {
	depth, from := 0, 0
	for i, c := range text + " " {
		switch {
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == ' ' && depth == 0:
			all, from = append(all, text[from:i]), i+1
		}
	}
	return all
}

// TestDatabasesOfKeylessCommands checks commands that use the selected database but name no key.
func TestDatabasesOfKeylessCommands(t *testing.T) {
	for spec, anywhere := range map[*command.Spec]bool{
		{Name: "FT.SEARCH", Flags: command.ReadOnly, ACL: command.Search}:   false,
		{Name: "FT.DROPINDEX", Flags: command.Write, ACL: command.Search}:   false,
		{Name: "TS.MGET", Flags: command.ReadOnly, ACL: command.TimeSeries}: false,
		{Name: "GETKEYSINSLOT"}:   false,
		{Name: "COUNTKEYSINSLOT"}: false,
		{Name: "FT.CONFIG", Flags: command.Admin, ACL: command.Search}: true,
	} {
		r, err := ParsePermissions(NewCommands([]*command.Spec{spec}), "~* db=1 +@all")
		if err != nil {
			t.Fatal(err)
		}
		args := [][]byte{[]byte(spec.Name)}
		for db, want := range []bool{anywhere, true} {
			for method, got := range map[string]bool{
				"Check":          r.Check(spec, args, db).Reason == Allowed,
				"CoversPrefixes": r.CoversPrefixes(spec, args, db, []string{"k"}, true),
				"ReadsKey":       r.ReadsKey(spec, args, db, []byte("k")),
			} {
				if got != want {
					t.Errorf("%s of %s in database %d: got %v", method, spec.Name, db, got)
				}
			}
		}
	}
}
