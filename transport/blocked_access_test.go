package transport

import "testing"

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
