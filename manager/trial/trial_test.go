package trial

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
)

// server answers as one does, for the commands of this test.
type server struct {
	*clustertest.Cluster
	users map[string]string // their rules
}

func (f *server) Command(context.Context, *state.State, *state.Database, *state.Member, ...[]any) ([]string, error) {
	return nil, errors.New("nobody should ask")
}

func (f *server) Operate(_ context.Context, _ *state.State, _ *state.Database, _ *state.Member, commands ...[]any) (replies []string, err error) {
	for _, c := range commands {
		name, reply := fmt.Sprint(c[2]), "OK"
		switch text := fmt.Sprint(c...); {
		case strings.Contains(text, "+@nonsense"):
			return replies, errors.New("ACL: ERR Error in ACL SETUSER modifier '+@nonsense': Unknown command or category name in ACL")
		case c[1] == "DRYRUN" && c[3] == "GTT":
			return replies, errors.New("ACL: ERR Command 'GTT' not found")
		case c[1] == "SETUSER":
			f.users[name] = text
		case c[1] == "DELUSER":
			delete(f.users, name)
		case c[3] == "SET" && !strings.Contains(f.users[name], "+@write"):
			reply = "This user has no permissions to run the 'set' command"
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

func (f *server) Reachable(*state.Database) []*state.Member { return []*state.Member{{}} }
func (f *server) Told(context.Context) int64                { return 0 }

// TestTry: a server decides, and nothing is left there.
func TestTry(t *testing.T) {
	f := &server{clustertest.New(t, 1), map[string]string{}}
	for _, one := range []struct{ rule, command, want string }{
		{"+@read ~*", "GET a", `"allowed":true`},
		{"+@read ~*", "SET a b", "The rule has no permissions to run the 'set' command"},
		{"+@write ~*", `SET a \"b c\"`, `"allowed":true`},
		{"+@nonsense", "GET a", "acl: Error in ACL SETUSER"},
		{"+@read ~*", "GTT a", "command: Command 'GTT' not found"},
		{"+@read ~*", "", "command: expected a command"},
		{"+@read\\n~*", "GET a", "acl"},
	} {
		got, err := routetest.Ask(t, Routes(f), f.State(), access.Admin, "POST /v1/redis_acls/test", fmt.Sprintf(`{"acl":"%s","command":"%s"}`, one.rule, one.command))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, one.want) {
			t.Errorf("%s with %s: %s, want %s", one.command, one.rule, got, one.want)
		}
		if len(f.users) != 0 {
			t.Errorf("%s: there are users %v", one.command, f.users)
		}
	}
	if _, err := routetest.Ask(t, Routes(f), f.State(), access.DBMember, "POST /v1/redis_acls/test", `{}`); err == nil {
		t.Error("somebody tries rules who can't make any")
	}
}
