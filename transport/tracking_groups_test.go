package transport

import (
	"strings"
	"testing"
)

// TestReplacedIn: a command on several groups is one message to a client, in whatever order they come and whatever was before, unless it
// has read something in between.
func TestReplacedIn(t *testing.T) {
	s, _, addr := plainServer(t)
	caches, hears := dial(t, addr), dial(t, addr)
	caches.do("set k v", "+OK\r\n")
	for c, on := range map[*client]string{caches: "client tracking on", hears: "client tracking on bcast"} {
		c.send("hello 3")
		c.value()
		c.do(on, "+OK\r\n")
	}
	const all = ">2\r\n$10\r\ninvalidate\r\n_\r\n"
	toldOnce := func() {
		t.Helper()
		caches.want(all)
		caches.do("ping", "+PONG\r\n")
	}
	replace := func(groups ...uint32) {
		t.Helper()
		for _, group := range groups {
			s.ReplacedIn(group)
		}
		toldOnce()
		hears.want(strings.Repeat(all, len(groups))) // what it has isn't known
	}
	read := func() { caches.do("get k", "$1\r\nv\r\n") }

	replace(1) // slots have left it
	read()
	replace(2, 1, 3)
	replace(3, 2, 1)
	replace(1, 2, 3)
	replace(2, 3, 1)

	read()
	replace(1)
	read() // in the middle of a command
	replace(2, 3)

	s.Tracker().Replaced()
	toldOnce()
	hears.want(all)
	replace(1, 3, 2)
}
