package security

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// These are the ACL exercises of the Redis course, verbatim. The expected output is that of
// redis-server 7.0.15, except that ACL LIST sorts commands by name and ACL LOG also has the fields
// of 7.2.

// courseStep is one run of redis-cli: the exercise, its input and its expected output.
type courseStep struct{ row, typed, printed string }

var (
	courseAge    = regexp.MustCompile(`(\) "age-seconds"\n *\d+\) )"[^"]*"`)
	courseClient = regexp.MustCompile(`"id=[^"]*"`)
	courseNumber = regexp.MustCompile(`(\) "(?:entry-id|timestamp-[a-z-]*)"\n *\d+\) )\(integer\) \d+`)
	// redis-cli prints the duration of a command that takes half a second or more.
	courseDuration = regexp.MustCompile(`(?m)^\(\d+\.\d\ds\)$`)
)

// TestCourseACL runs the exercises in order on one node in plain mode. If the default user has a
// password or is disabled, each run begins with AUTH.
func TestCourseACL(t *testing.T) {
	t.Parallel()
	cli := e2e.Tool(t, "redis-cli")
	file := filepath.Join(t.TempDir(), "users.acl")
	e2e.Must(t, os.WriteFile(file, nil, 0o600))
	c := e2e.StartStandalone(t, "--aclfile", file)
	for _, s := range courseACL {
		out, err := e2e.RunTool(s.typed+"\n", cli, "--no-raw", "-p", e2e.Port(c, 0))
		e2e.Must(t, err)
		out = courseDuration.ReplaceAllString(out, "")
		out = courseNumber.ReplaceAllString(out, "${1}NUMBER")
		out = courseClient.ReplaceAllString(courseAge.ReplaceAllString(out, "${1}AGE"), "CLIENT")
		if got, want := withoutBlanks(out), withoutBlanks(s.printed); got != want {
			t.Errorf("%s: %s\nprinted:\n%s\nwant:\n%s", s.row, s.typed, got, want)
		}
	}
	// Quorate has its own help texts, and test/docs compares the command categories. Check only
	// that the lists exist.
	for typed, some := range map[string][]string{"acl cat admin": {`"acl|setuser"`, `"config|set"`, `"shutdown"`},
		"acl cat dangerous": {`"flushall"`, `"keys"`, `"debug"`}, "ACL HELP": {"ACL <subcommand>", "WHOAMI"}} {
		out, err := e2e.RunTool("AUTH reader x\n"+typed+"\n", cli, "--no-raw", "-p", e2e.Port(c, 0))
		e2e.Must(t, err)
		for _, part := range some {
			if !strings.Contains(out, part) {
				t.Errorf("%s doesn't name %s:\n%s", typed, part, out)
			}
		}
	}
}

// moduleCategories returns the lines that the built-in modules add to ACL CAT.
func moduleCategories(first int) (lines string) {
	for i, category := range rules.ModuleCategories() {
		lines += fmt.Sprintf("\n%d) %q", first+i, category)
	}
	return lines
}

// withoutBlanks removes empty lines and trailing spaces.
func withoutBlanks(text string) string {
	var out []string
	for line := range strings.SplitSeq(text, "\n") {
		if line = strings.TrimRight(line, " "); line != "" {
			out = append(out, line)
		}
	}
	return strings.Join(out, "\n")
}

var courseACL = []courseStep{
	{"S16", `acl setuser admin on >redis123 ~* -@all +@admin`, `
OK`},
	{"S18", `ACL SETUSER readapp on #cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b -@all +hget +get ~*`, `
OK`},
	{"S18", `AUTH readapp redis123
HGET h f
HSET h f v`, `
OK
(nil)
(error) NOPERM this user has no permissions to run the 'hset' command`},
	{"S19", `acl setuser geoapp on >anotherPwd34 +@all -@dangerous ~*`, `
OK`},
	{"S19", `AUTH geoapp anotherPwd34
SET place:1 x
FLUSHALL
DEL place:1`, `
OK
OK
(error) NOPERM this user has no permissions to run the 'flushall' command
(integer) 1`},
	{"S20", `ACL SETUSER geoapp reset
acl setuser geoapp on >anotherPwd34 ~place:* -@all +@geo`, `
OK
OK`},
	{"S20", `AUTH geoapp anotherPwd34
GEOADD place:1 13.361389 38.115556 Palermo
GEOADD other 13.361389 38.115556 Palermo
GET place:1`, `
OK
(integer) 1
(error) NOPERM this user has no permissions to access one of the keys used as arguments
(error) NOPERM this user has no permissions to run the 'get' command`},
	{"S21", `ACL SETUSER u1 on >one >two
ACL SETUSER u1 <one
ACL SETUSER u1 <one
ACL SETUSER u1 #cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b
ACL SETUSER u1 !cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b
ACL SETUSER u1 nopass
ACL SETUSER u1 off
ACL SETUSER u1 on resetpass
ACL GETUSER u1
ACL SETUSER u1 reset
ACL GETUSER u1`, `
OK
OK
(error) ERR Error in ACL SETUSER modifier '<one': The password you are trying to remove from the user does not exist
OK
OK
OK
OK
OK
 1) "flags"
 2) 1) "on"
 3) "passwords"
 4) (empty array)
 5) "commands"
 6) "-@all"
 7) "keys"
 8) ""
 9) "channels"
10) ""
11) "selectors"
12) (empty array)
OK
 1) "flags"
 2) 1) "off"
    2) "sanitize-payload"
 3) "passwords"
 4) (empty array)
 5) "commands"
 6) "-@all"
 7) "keys"
 8) ""
 9) "channels"
10) ""
11) "selectors"
12) (empty array)`},
	{"S22", `acl cat`, `
 1) "keyspace"
 2) "read"
 3) "write"
 4) "set"
 5) "sortedset"
 6) "list"
 7) "hash"
 8) "string"
 9) "bitmap"
10) "hyperloglog"
11) "geo"
12) "stream"
13) "pubsub"
14) "admin"
15) "fast"
16) "slow"
17) "blocking"
18) "dangerous"
19) "connection"
20) "transaction"
21) "scripting"` + moduleCategories(22)},
	{"S22", `acl cat nosuch`, `
(error) ERR Unknown category 'nosuch'`},
	{"S24", `ACL SAVE
ACL SETUSER gone on
ACL LOAD
ACL GETUSER gone
ACL USERS`, `
OK
OK
OK
(nil)
1) "admin"
2) "default"
3) "geoapp"
4) "readapp"
5) "u1"`},
	{"S25", `ACL SETUSER app on >anotherPwd34
AUTH app anotherPwd34
AUTH app wrong
AUTH nobody anotherPwd34`, `
OK
OK
(error) WRONGPASS invalid username-password pair or user is disabled.
(error) WRONGPASS invalid username-password pair or user is disabled.`},
	{"S26", `acl getuser admin
acl users
ACL DELUSER app u1 nobody
acl users
ACL DELUSER default`, `
 1) "flags"
 2) 1) "on"
 3) "passwords"
 4) 1) "cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b"
 5) "commands"
 6) "-@all +@admin"
 7) "keys"
 8) "~*"
 9) "channels"
10) ""
11) "selectors"
12) (empty array)
1) "admin"
2) "app"
3) "default"
4) "geoapp"
5) "readapp"
6) "u1"
(integer) 2
1) "admin"
2) "default"
3) "geoapp"
4) "readapp"
(error) ERR The 'default' user cannot be removed`},
	{"S27", `ACL SETUSER default >Sec&789`, `
OK`},
	{"S27", `AUTH default Sec&789
AUTH Sec&789
AUTH default wrong`, `
OK
OK
(error) WRONGPASS invalid username-password pair or user is disabled.`},
	{"S28", `AUTH default Sec&789
ACL SETUSER hashes on >h ~* +@hash
AUTH hashes h
SET a 1
HSET h f v
HGET h f`, `
OK
OK
OK
(error) NOPERM this user has no permissions to run the 'set' command
(integer) 1
"v"`},
	{"S29", `AUTH default Sec&789
mset bucket:1 dirt bucket:2 turf pail:1 sand
ACL SETUSER bucket-reader on >redis123 ~bucket:* +@read
AUTH bucket-reader redis123
get bucket:1
get pail:1
set bucket:3 water`, `
OK
OK
OK
OK
"dirt"
(error) NOPERM this user has no permissions to access one of the keys used as arguments
(error) NOPERM this user has no permissions to run the 'set' command`},
	{"S30", `AUTH default Sec&789
ACL WHOAMI
ACL LIST
ACL LOG 3
ACL DELUSER bucket-reader
ACL LIST
ACL SETUSER reader on nopass +acl`, `
OK
"default"
1) "user admin on #cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b ~* resetchannels -@all +@admin"
2) "user bucket-reader on #cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b ~bucket:* resetchannels -@all +@read"
3) "user default on #e469d1b40ee6f4a7732261854463e78b51d6d70f0ef514a8e73303f8bca91256 ~* &* +@all"
4) "user geoapp on sanitize-payload #34fab57fd708593c704404d92b43d5dd229ec028331fd54e8828cf7a8c945f46 ~place:* resetchannels -@all +@geo"
5) "user hashes on #aaa9402664f1a41f40ebbc52c9993eb66aeb366602958fdfaa283b71e64db123 ~* resetchannels -@all +@hash"
6) "user readapp on #cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b ~* resetchannels -@all +get +hget"
1)  1) "count"
    2) (integer) 1
    3) "reason"
    4) "command"
    5) "context"
    6) "toplevel"
    7) "object"
    8) "set"
    9) "username"
   10) "bucket-reader"
   11) "age-seconds"
   12) AGE
   13) "client-info"
   14) CLIENT
   15) "entry-id"
   16) NUMBER
   17) "timestamp-created"
   18) NUMBER
   19) "timestamp-last-updated"
   20) NUMBER
2)  1) "count"
    2) (integer) 1
    3) "reason"
    4) "key"
    5) "context"
    6) "toplevel"
    7) "object"
    8) "pail:1"
    9) "username"
   10) "bucket-reader"
   11) "age-seconds"
   12) AGE
   13) "client-info"
   14) CLIENT
   15) "entry-id"
   16) NUMBER
   17) "timestamp-created"
   18) NUMBER
   19) "timestamp-last-updated"
   20) NUMBER
3)  1) "count"
    2) (integer) 1
    3) "reason"
    4) "command"
    5) "context"
    6) "toplevel"
    7) "object"
    8) "set"
    9) "username"
   10) "hashes"
   11) "age-seconds"
   12) AGE
   13) "client-info"
   14) CLIENT
   15) "entry-id"
   16) NUMBER
   17) "timestamp-created"
   18) NUMBER
   19) "timestamp-last-updated"
   20) NUMBER
(integer) 1
1) "user admin on #cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b ~* resetchannels -@all +@admin"
2) "user default on #e469d1b40ee6f4a7732261854463e78b51d6d70f0ef514a8e73303f8bca91256 ~* &* +@all"
3) "user geoapp on sanitize-payload #34fab57fd708593c704404d92b43d5dd229ec028331fd54e8828cf7a8c945f46 ~place:* resetchannels -@all +@geo"
4) "user hashes on #aaa9402664f1a41f40ebbc52c9993eb66aeb366602958fdfaa283b71e64db123 ~* resetchannels -@all +@hash"
5) "user readapp on #cb8001ad8314aa0abd372e48210e44b1029975a84dbef6e64b5de1f5054e3f4b ~* resetchannels -@all +get +hget"
OK`},
	{"S17", `AUTH default Sec&789
acl setuser default off >defoff ~* -@all`, `
OK
OK`},
	{"S17", `PING
AUTH default defoff
AUTH admin redis123
acl whoami
GET bucket:1`, `
(error) NOAUTH Authentication required.
(error) WRONGPASS invalid username-password pair or user is disabled.
OK
(error) NOPERM this user has no permissions to run the 'acl|whoami' command
(error) NOPERM this user has no permissions to run the 'get' command`},
}
