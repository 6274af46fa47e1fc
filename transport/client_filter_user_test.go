package transport

import "testing"

// TestKillDirectoryUser ends the connections of a directory user however the name was typed, while
// the names of ACL users stay case-sensitive.
func TestKillDirectoryUser(t *testing.T) {
	addr, _, d, set := withDirectory(t)
	close(d.gate)
	set("Alice", "on", ">Alice", "+@all")
	for _, name := range []string{"Alice", "alice", "ALICE", "\uff41lice", "ali\u00adce", "alicia"} {
		set("group-"+name, "on", "+@all")
		dial(t, addr).do("auth "+name+" "+name, "+OK\r\n")
	}
	killer := dial(t, addr)
	killer.do("client kill user aLiCe", ":4\r\n")
	dial(t, addr).do("auth ALICE ALICE", "+OK\r\n")
	killer.do("client kill user Alice", ":2\r\n")
	killer.do("client kill user alicia", ":1\r\n")
}

// TestDisabledUserIsNotLookedUp: another spelling of a disabled ACL user's name does not log in
// through the directory, which would treat both as the same person.
func TestDisabledUserIsNotLookedUp(t *testing.T) {
	addr, _, d, set := withDirectory(t)
	close(d.gate)
	set("alice", "off")
	for _, name := range []string{"alice", "ALICE", "\uff41lice", "ali\u00adce"} {
		set("group-"+name, "on", "+@all")
		dial(t, addr).do("auth "+name+" "+name, "-"+errWrongPass+"\r\n")
	}
	set("alice", "on")
	dial(t, addr).do("auth ALICE ALICE", "+OK\r\n")
}
