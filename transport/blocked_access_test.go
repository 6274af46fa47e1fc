package transport

import (
	"strings"
	"testing"
)

func TestRevokedBehindUnreadReplies(t *testing.T) {
	addr, s, set := withUsers(t)
	writer, value := dial(t, addr), strings.Repeat("v", 2_000_000)
	writer.args("SET", "large", value)
	writer.want("+OK\r\n")
	writer.do("RPUSH k secret", ":1\r\n")
	for commands, replies := range map[string]string{
		"LLEN k\r\nBLPOP k 0":                     noPerm(oneKey) + noPerm(oneKey),
		"MULTI\r\nLPOP k\r\nEXEC":                 "+OK\r\n+QUEUED\r\n*1\r\n-NOPERM",
		"MULTI\r\nSELECT 0\r\nLPOP k\r\nEXEC":     "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n-NOPERM",
		"XINFO STREAM large":                      "-WRONGTYPE",
		"ONCE id LPOP k":                          noPerm(oneKey),
		`EVAL "return redis.call('LPOP', 'k')" 0`: "-ERR The user executing the script can't access",
	} {
		set("app", "on", "nopass", "+@all", "~*")
		app := dial(t, addr)
		session := narrow(t, s, app)
		app.do("AUTH app x", "+OK\r\n")
		app.send("GET large", "GET large", commands)
		waitFor(t, "the reply is being written", func() bool { return session.out.queue.unsent.Load() > socketBuffer })
		set("app", "resetkeys", "~large")
		app.want(strings.Repeat("$2000000\r\n"+value+"\r\n", 2))
		app.want(replies)
		writer.do("LLEN k", ":1\r\n")
	}
}

func TestBlockedCommandKeepsItsPlaceIfPermitted(t *testing.T) {
	addr, s, set := withUsers(t)
	set("app", "on", "nopass", "+@all", "~*")
	first, second, writer := dial(t, addr), dial(t, addr), dial(t, addr)
	first.do("AUTH app x", "+OK\r\n")
	first.send("BLPOP k 0")
	waiting(t, s, 1)
	second.send("BLPOP k 0")
	waiting(t, s, 2)
	set("app", "resetkeys", "~k")
	writer.do("RPUSH k a b", ":2\r\n")
	first.want("*2\r\n$1\r\nk\r\n$1\r\na\r\n")
	second.want("*2\r\n$1\r\nk\r\n$1\r\nb\r\n")

	first.send("BLPOP k 0", "LLEN k")
	waiting(t, s, 1)
	set("app", "-blpop")
	first.want(noPerm("run the 'blpop' command") + ":0\r\n")
}
