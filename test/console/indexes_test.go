package console

import "fmt"

// indexes inspects and queries a search index on every topology. It needs the role that the step
// "data" grants.
func (b *browser) indexes(all []*machine) {
	const prefix, field = "<img src=y>", "<img src=f>"
	for i, db := range topologies {
		c := b.connect(all[1], i+1)
		b.press("Databases", db.name, "Data", "Search indexes")
		b.says("This logical database has no indexes.")
		b.replies(c, "OK", "FT.CREATE", hostileKey, "PREFIX", 1, prefix, "SCHEMA", field, "AS", "tag", "TAG", "price", "NUMERIC", "SORTABLE")
		for n := range 25 {
			b.replies(c, "2", "HSET", fmt.Sprintf("%s%02d", prefix, n), field, fmt.Sprint("a-", n), "price", n)
		}
		b.replies(c, "1", "HSET", prefix+"bad", "price", "<img src=z>")
		b.replies(c, "25", "FT.SEARCH", hostileKey, "*", "LIMIT", 0, 0) // This waits until the index is built.
		b.press("Refresh")
		b.says("HASH" + prefix + "Ready25")
		b.press("Open " + hostileKeyShown)
		b.says("tag"+field+"TAG", "NUMERICSORTABLE", "Failed document"+prefix+"bad")

		b.press("Run query")
		b.says("25 documents match.")
		b.press("Next results", prefix+"24")
		b.says(field + "a-24")
		b.until("names and values are not markup", "!document.querySelector('main img')")
		b.fill("Query", "@price:[")
		b.press("Run query")
		b.until("the error is shown", "quorate.text('.browser .refused').some(text => text)")
		b.fill("Query", `@tag:{a\-7}`)
		b.press("Run query")
		b.says("1 document matches.", prefix+"07")

		b.replies(c, "OK", "FT.ALIASADD", "bikes", hostileKey)
		b.press("Command prompt")
		b.fill("Command", "ft.dropindex bikes dd")
		b.press("Run")
		b.confirm("Run FT.DROPINDEX")
		b.replies(c, "[]", "FT._LIST")
		b.replies(c, "<nil>", "DEL", prefix+"bad")
	}
	b.clean("status of 406") // The API asks for the confirmation with this status.
}
