package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/state"
)

// TestDefaultUser checks that clients have full access to data, but cannot reconfigure the server
// or make it connect elsewhere.
func TestDefaultUser(t *testing.T) {
	got := strings.Join(defaultUser(&state.Wanted{Passwords: []string{"ab"}}), " ")
	const want = "reset on #ab ~* &* +@all -@admin -migrate +client|list +client|kill +client|no-evict +config|get +lastsave " +
		"+latency|latest +latency|history +latency|graph +latency|doctor +latency|reset +latency|histogram +monitor +slowlog|get +slowlog|len +slowlog|reset " +
		"(+@all ~* -@all resetchannels &quorate:changes|create &quorate:changes|drop) (&quorate:config-set)"
	if got != want {
		t.Errorf("the default user has\n%s, want\n%s", got, want)
	}
}

// TestParseAccounts checks that unusual names and patterns do not confuse the parser.
func TestParseAccounts(t *testing.T) {
	const list = `[user default on nopass ~* &* +@all user user on #ab ~x(y) resetchannels -@all +get user user2 off ~* (~a +get) ("~b)" &* +@all)]`
	var got []string
	for _, a := range parseAccounts(list) {
		got = append(got, fmt.Sprintf("%s: %s; %s", a.name, strings.Join(a.rules, ","), strings.Join(a.selectors, ",")))
	}
	want := []string{"default: on,nopass,~*,&*,+@all; ", "user: on,#ab,~x(y),resetchannels,-@all,+get; ", `user2: off,~*; ~a +get,"~b)" &* +@all`}
	if !slices.Equal(got, want) {
		t.Errorf("read\n%q, want\n%q", got, want)
	}
	for _, odd := range []string{"", "[]", "[user]", "user", "[user a]", "[user a (]", "nonsense"} {
		for _, a := range parseAccounts(odd) {
			if a.name != "a" {
				t.Errorf("%q has the user %q", odd, a.name)
			}
		}
	}
}

// TestLimitedAccount checks that a user loses the withheld permissions in all selectors, and gains
// none.
func TestLimitedAccount(t *testing.T) {
	boss := parseAccounts(`[user boss on #ab ~* &* +@all (~a +@all)]`)[0]
	app := parseAccounts(`[user app on #ab ~app:* resetchannels -@all +get +set]`)[0]
	for a, want := range map[*account]string{
		boss: "ACL SETUSER boss -@admin -migrate +config|get +slowlog|len clearselectors (~a +@all -@admin -migrate)",
		app:  "ACL SETUSER app -@admin -migrate",
	} {
		got := a.limited(func(command []string) bool {
			return a == boss && (command[0] == "config" || command[len(command)-1] == "len")
		})
		if text := strings.Trim(fmt.Sprint(got), "[]"); text != want {
			t.Errorf("%s: %s, want %s", a.name, text, want)
		}
	}
}
