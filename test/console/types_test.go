package console

import "github.com/redis/go-redis/v9"

// moduleTypes shows and queries a key of each type that the console cannot edit.
func (b *browser) moduleTypes(c redis.UniversalClient) {
	const key, item = "typed", "<img src=t>"
	for _, k := range []struct {
		commands            [][]any // Without the key.
		field, button, says string
	}{
		{[][]any{{"BF.ADD", item}}, "Item", "Check item", item + " is probably in the filter."},
		{[][]any{{"CMS.INITBYDIM", 9, 2}, {"CMS.INCRBY", item, 7}}, "Item", "Count item", "a count of at most 7."},
		{[][]any{{"CF.ADD", "other"}}, "Item", "Check item", item + " is not in the filter."},
		{[][]any{{"TOPK.RESERVE", 3}, {"TOPK.INCRBY", item, 42}}, "", "", item + "42"},
		{[][]any{{"TDIGEST.CREATE"}, {"TDIGEST.ADD", 17}}, "", "", "0.99917"},
		{[][]any{{"VADD", "VALUES", 1, 1, item, "SETATTR", `{"year":1}`}}, "Similar to element", "Find similar", `{"year":1}`},
		{[][]any{{"FT.SUGADD", "other", 1}}, "Prefix", "Complete", "Nothing matches."},
		{[][]any{{"TS.ADD", 1000, -5, "LABELS", "room", item}, {"TS.ADD", 2000, 3}, {"TS.ADD", 9000, -0.25}}, "", "", "room " + item},
	} {
		b.replies(c, "<nil>", "DEL", key)
		for _, command := range k.commands {
			b.replies(c, "<nil>", append([]any{command[0], key}, command[1:]...)...)
		}
		if b.press("Scan", key); k.field != "" {
			b.says(k.button)
			b.fill(k.field, item)
			b.press(k.button)
		}
		b.says(k.says)
		b.until("names and values are not markup", "!document.querySelector('main img')")
	}
	b.until("the list has the type's label", "quorate.text('.tree').join().includes('Time series')")
	b.until("the chart has the negative values, and spaces the samples by time", `(() => {
		const [x0, y0, x1, y1, x2, y2] = document.querySelector('.value path.line')?.getAttribute('d').match(/[-\d.]+/g).map(Number) ?? []
		return Math.round((x2 - x0) / (x1 - x0)) === 8 && 0 < y1 && y1 < y2 && y2 < y0 && y0 < 200
	})()`)
	b.replies(c, "1", "DEL", key)
}
