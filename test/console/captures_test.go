package console

import "fmt"

// captures creates, reads and drops a capture on every topology, and checks the lease counts.
// It needs the role that the step "data" grants.
func (b *browser) captures(all []*machine) {
	for i, db := range topologies {
		c := b.connect(all[1], i+1)
		token, err := c.Do(b.ctx, "LEASE", "ACQUIRE", "{job}", "me", 600000).Int64()
		if err != nil {
			b.t.Fatal(err)
		}
		b.replies(c, "OK", "FENCE", "{job}", token, "ATTACH", "MSET", "{job}:a", 1, "{job}:b", 2)
		b.press("Databases", db.name, "Data", "Captures and leases")
		b.says("This database has no captures.")
		b.press("Create capture")
		b.fill("Stream name", hostileKeyShown, "Key prefixes", "order:\n<img src=y>", "Value limit", "2mb")
		b.confirm("Create capture")
		b.says("ERR")
		b.fill("Value limit", "4 KB")
		b.confirm("Create capture")
		b.says("<img src=y>order:Active")
		for n := range 25 {
			b.replies(c, "OK", "SET", fmt.Sprint("order:", n), "<img src=z>")
		}
		b.replies(c, "-26", "CHANGES", "HEAD", hostileKey)
		b.until("the counts are current", `quorate.says('Held1Attached keys2') && quorate.text('td[data-name=Length]')[0] === '26' || (quorate.press('Refresh'), false)`)
		b.press("Entries of " + hostileKeyShown)
		b.says("putorder:24set<img src=z>")
		b.until("names and values are not markup", "!document.querySelector('main img')")
		b.press("Older entries")
		b.says("resetcreated")
		b.press("Keys", hostileKeyShown)
		b.until("no change is offered", "quorate.says('stream of a capture') && !quorate.says('Add message')")
		b.press("Captures and leases")

		b.press("Drop "+hostileKeyShown, "Cancel")
		b.replies(c, "stream", "TYPE", hostileKey)
		if db.name != "cluster" {
			b.fill("Logical database", "3") // the capture is still dropped in its own
		}
		b.press("Drop " + hostileKeyShown)
		b.confirm("Drop capture")
		b.says("This database has no captures.")
		b.replies(c, "none", "TYPE", hostileKey)
		b.replies(c, "1", "LEASE", "RELEASE", "{job}", token)
		for n := range 25 {
			b.replies(c, "1", "DEL", fmt.Sprint("order:", n))
		}
	}
	b.clean()
}
