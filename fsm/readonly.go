package fsm

// A client of a replica may not write. Its scripts may all the same call whatever they like, and only their writes fail, as
// in Redis. So they run as reads: nothing of them gets into the log, and a script needs no trial first.

// readOnly runs a command without a read for a client that may not write: a script.
func (c *frame) readOnly(cmd *Command, u *Unit) {
	if cmd.Local != nil && u.Stale {
		cmd.Local(&c.ReadCall)
		return
	}
	if !cmd.RunsScript() {
		c.Error(errFollows)
		return
	}
	a := &attempt{}
	c.attempt = a
	hooksOf(cmd).try(c)
	c.attempt = nil
	if !c.wanted.any() {
		c.holder().keep(a.notify)
	}
	if u.Stale {
		c.m.brought.add(a.loads.order...)
		return
	}
	u.loads = append(u.loads, a.load()...)
}

// Loads returns the steps that the leader should commit after a unit with ReadOnly: scripts for the cache.
func (u *Unit) Loads() []Op {
	loads := u.loads
	u.loads = nil
	return loads
}

// load returns the steps that put an attempt's scripts into the cache.
func (a *attempt) load() (loads []Op) {
	for _, s := range a.loads.order {
		loads = append(loads, Op{Cmd: writeNamed("SCRIPT LOAD"), Args: [][]byte{[]byte("SCRIPT"), []byte("LOAD"), []byte(s.Body)}, Slot: -1})
	}
	return loads
}
