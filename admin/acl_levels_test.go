package admin

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/transport"
)

// usersAt returns the users of a server whose feature level is *level.
func usersAt(level *rules.Level) *security.Users {
	set := transport.SecurityCommands(transport.NewTable((&Admin{}).Commands()...))
	set.FollowLevel(commandLevels(), func() rules.Level { return *level })
	return security.NewUsers(set)
}

// TestACLRulesFollowReleases checks that a rule can name a command at the level of a release
// exactly if that release has the command.
func TestACLRulesFollowReleases(t *testing.T) {
	text, err := os.ReadFile("testdata/released_names.txt")
	if err != nil {
		t.Fatal(err)
	}
	since, releases := map[string]rules.Level{}, map[rules.Level]bool{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if n, err := strconv.Atoi(words[0]); err == nil {
			releases[rules.Level(n)] = true
			for _, name := range words[1:] {
				since[name] = rules.Level(n)
			}
		}
	}
	var level rules.Level
	users := usersAt(&level)
	for level = range releases {
		for _, spec := range users.Commands.All() {
			name := spec.FullName()
			_, err := users.Next("app", []string{"+" + name})
			if known := since[name] != 0 && since[name] <= level; known != (err == nil) {
				t.Errorf("+%s at level %d: got error %v; check its Level or sessionCommandLevels", name, level, err)
			}
		}
	}
}

func TestACLRulesAtHeldLevel(t *testing.T) {
	level := rules.Level(6)
	users := usersAt(&level)
	for _, rule := range []string{"+@json", "+@all -@search", "+CHANGES|LIST", "(~* +lease)", "+json.get|key"} {
		_, set := users.Set("app", strings.Fields(rule))
		_, load := users.ParseText("users.acl", "user app "+rule)
		for _, err := range []error{set, load} {
			if needed, ok := errors.AsType[*rules.NeededError](err); !ok || needed.Level != 7 {
				t.Errorf("%s: got %v, want an error about level 7", rule, err)
			}
		}
	}

	users.Sync(1, map[string]string{"stored": "on nopass ~* +@json"})
	if _, err := users.Set("stored", []string{"off"}); err != nil || !strings.Contains(users.Text(), "+@json") {
		t.Errorf("disabling a stored user: %v, %s", err, users.Text())
	}
	if _, err := users.ParseText("users.acl", users.Text()); err != nil {
		t.Errorf("reloading a stored user: %v", err)
	}
}

// TestACLTextAtHeldLevel checks rules whose normal form may name later commands. They must be
// accepted, and be stored in a text with the same meaning.
func TestACLTextAtHeldLevel(t *testing.T) {
	var level rules.Level
	users := usersAt(&level)
	for _, rule := range []string{
		"+@write -@dangerous", "+@read -@slow", "+@all -@write +@fast", "+@all -@admin -migrate +client|list",
		"+@fast +set -@write +select|0 +set", "+get (+@write -@fast)",
	} {
		level = 6
		given, err := users.Next("app", strings.Fields(rule))
		if err != nil {
			t.Fatalf("%s: %v", rule, err)
		}
		text := given.Permissions()
		stored, err := users.Next("app", strings.Fields(text))
		if err != nil || strings.Contains(text, ".") {
			t.Fatalf("%s is stored as %s: %v", rule, text, err)
		}
		if level = rules.Newest; stored.Permissions() != given.Permissions() {
			t.Errorf("%s has changed from %s to %s", rule, given.Permissions(), stored.Permissions())
		}
	}
}
