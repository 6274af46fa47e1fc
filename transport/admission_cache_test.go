package transport

import "testing"

// What a session command changes holds for the next command, also when the same one was admitted just before.
func TestAgain(t *testing.T) {
	addr, s, set := withUsers(t)
	set("bob", "on", ">secret", "+set", "+get", "+select", "~b*")
	const in = "set a 1\r\nset a 2\r\nselect 1\r\nset a 3\r\nset a 4\r\nmulti\r\nset a 5\r\nset a 6\r\nexec\r\nget a\r\n" +
		"set a 7\r\nset a 8\r\nauth bob secret\r\nset a 9\r\nset b 1\r\nset b 2\r\nset a 9\r\nget b\r\nquit\r\n"
	const want = "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n$1\r\n6\r\n" +
		"+OK\r\n+OK\r\n+OK\r\n"
	got := everything(t, addr, in)
	if rest := want + noPerm(oneKey) + "+OK\r\n+OK\r\n" + noPerm(oneKey) + "$1\r\n2\r\n+OK\r\n"; got != rest {
		t.Errorf("got  %q\nwant %q", got, rest)
	}
	if got := everything(t, addr, "get a\r\nselect 1\r\nget a\r\nquit\r\n"); got != "$1\r\n2\r\n+OK\r\n$1\r\n8\r\n+OK\r\n" {
		t.Errorf("databases have %q", got)
	}
	if n := s.Users().Log.Entries(-1); len(n) != 1 {
		t.Errorf("%d kinds of denials were logged", len(n))
	}
}
