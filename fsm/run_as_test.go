package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
)

// limited returns a step that runs for a user with these rules.
func limited(op Op, rules string, denied *[]string) Op {
	op.RunAs = &RunAs{Rules: rules, Denied: func(r security.Reason, object string) {
		*denied = append(*denied, r.String()+" "+object)
	}}
	return op
}

// TestScriptsRunAsUsers makes sure that what a script's user may not do isn't done
// on any replica: the follower knows the rules from the entry alone.
func TestScriptsRunAsUsers(t *testing.T) {
	p := newPair(t, Options{})
	var denied []string
	may := "~k* %R~read% resetchannels &c -@all +set +get +sort +eval +lpush"
	for _, c := range []struct {
		script, want, denied string
	}{
		{"return redis.call('set','k1','v')", "+OK\r\n", ""},
		{"redis.call('set','k2','v') return redis.pcall('set','other','v')", "-ERR " + errScriptUserKey + "\r\n", "key other"},
		{"redis.call('set','k3','v') return redis.pcall('del','k1')", "-ERR " + errScriptUserCommand + "\r\n", "command del"},
		{"redis.pcall('set','read%','x') return redis.call('get','read%')", "$-1\r\n", "key read%"},
		{"return {redis.acl_check_cmd('get','read%'), redis.acl_check_cmd('set','read%','x'), redis.acl_check_cmd('del','k')}", "*3\r\n:1\r\n$-1\r\n$-1\r\n", ""},
		{"return redis.pcall('ping')", "-ERR " + errScriptUserCommand + "\r\n", ""},
		{"redis.call('lpush','k4','1') return redis.pcall('sort','k4','by','x*')", "-" + "ERR BY option of SORT denied due to insufficient ACL permissions." + "\r\n", ""},
		{"return redis.pcall('sort','k4','get','x*')", "-" + "ERR GET option of SORT denied due to insufficient ACL permissions." + "\r\n", ""},
	} {
		denied = nil
		got := string(p.apply(0, limited(p.script(c.script, "0"), may, &denied)))
		if got != c.want || strings.Join(denied, ",") != c.denied {
			t.Errorf("%s: %q %q, want %q %q", c.script, got, denied, c.want, c.denied)
		}
		tx := Op{Tx: []Op{p.op("SET", "count", "1"), limited(p.script(c.script, "0"), may, &denied), p.op("INCR", "count")}, Slot: -1}
		if got := string(p.apply(0, tx)); got != "*3\r\n+OK\r\n"+c.want+":2\r\n" {
			t.Errorf("in a transaction, %s: %q", c.script, got)
		}
	}
	if got := p.doWords("EXISTS other k1 k2 k3"); got != ":3\r\n" {
		t.Errorf("EXISTS: %q", got)
	}
	// SORT with STORE is a write of its own.
	denied = nil
	if got := string(p.apply(0, limited(p.op("SORT", "k4", "BY", "x*", "STORE", "k5"), may, &denied))); got != "-"+"ERR BY option of SORT denied due to insufficient ACL permissions."+"\r\n" {
		t.Errorf("SORT: %q", got)
	}
	if got := string(p.apply(0, limited(p.op("SORT", "k4", "BY", "x*", "STORE", "k5"), "~* resetchannels -@all +sort", &denied))); got != ":2\r\n" {
		t.Errorf("SORT: %q", got)
	}
}

// TestAsLines writes and reads rules that are long and full of odd bytes.
func TestAsLines(t *testing.T) {
	odd := "~\xc2\xa0%\x01\xff"
	for _, rules := range []string{"-@all", odd, strings.Repeat(odd+" ", 500)} {
		entry := appendAs(nil, &RunAs{Rules: rules})
		for _, line := range strings.Split(string(entry), "\r\n") {
			if len(line) > 1000 {
				t.Fatalf("a line of %d bytes", len(line))
			}
		}
		entry = append(entry, "*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"...)
		ops, err := readSteps(entry)
		if err != nil || len(ops) != 2 || ops[0].RunAs == nil || ops[0].RunAs.Rules != rules || ops[1].RunAs != nil {
			t.Fatalf("%.40q: %v %v", rules, ops, err)
		}
	}
	for _, bad := range []string{"#as\r\n", "#as + x\r\n", "#as = x\r\n#as = y\r\n", "#as = %4\r\n*1\r\n$8\r\nFLUSHALL\r\n", "#as = %zz\r\n*1\r\n$8\r\nFLUSHALL\r\n"} {
		if _, err := readSteps([]byte(bad)); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}

// readSteps reads a short body.
func readSteps(body []byte) ([]Op, error) {
	var r stepReader
	r.begin(body)
	return r.next(100)
}

// TestHgetexWrites: who may only read a key can't have its fields expire, as they can in scripts of earlier feature levels.
func TestHgetexWrites(t *testing.T) {
	for level, want := range map[rules.Level]string{rules.HgetexWrites - 1: "*1\r\n$1\r\nv\r\n", rules.HgetexWrites: "-ERR " + errScriptUserKey + "\r\n"} {
		p := newPair(t, Options{})
		p.level = level
		p.doWords("HSET h f v")
		var denied []string
		if got := string(p.apply(0, limited(p.script("return redis.pcall('hgetex','h','ex',1,'fields',1,'f')", "0"), "%R~h +@all", &denied))); got != want {
			t.Errorf("at level %d: %q", level, got)
		}
		p.compare()
	}
}

// TestScriptQueriesForbiddenDatabase checks a query by label in a database that the script's user
// may not use. Entries of earlier levels keep their result.
func TestScriptQueriesForbiddenDatabase(t *testing.T) {
	const check = "return redis.acl_check_cmd('ts.queryindex', 'a=b')"
	for _, c := range []struct {
		level        rules.Level
		script, want string
	}{
		{rules.QueryDatabases - 1, check, ":1\r\n"},
		{rules.QueryDatabases - 1, "return redis.acl_check_cmd('ts.get', 'k')", "$-1\r\n"},
		{rules.QueryDatabases, check, "$-1\r\n"},
		{rules.QueryDatabases, "return redis.pcall('ts.queryindex', 'a=b')", "-ERR " + errScriptUserDatabase + "\r\n"},
	} {
		p := newPair(t, Options{})
		p.level = c.level
		op := limited(p.script(c.script, "0"), "~* db=1 +@all", new([]string))
		if got := string(p.apply(0, op)); got != c.want {
			t.Errorf("%s at level %d: got %q, want %q", c.script, c.level, got, c.want)
		}
	}
}
