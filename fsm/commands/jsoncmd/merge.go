package jsoncmd

import (
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
)

// memberSteps is what writing one member of a patch costs, besides finding it. Steps count against
// the limit on a command's work (jsonpath.Budget).
const memberSteps = 12

// merge implements JSON.MERGE key path value. Reply: OK, or null if the path's parent is missing.
func merge(c *call.WriteCall) { assignment{merge: true}.run(c, nil, "json.merge") }

// patch applies a merge patch (RFC 7396). It rewrites each object once, however many members change.
func (e *editor) patch(target, patch jsondoc.Value) jsondoc.Value {
	if patch.Kind() != jsondoc.Object {
		return patch
	}
	if target.Kind() != jsondoc.Object {
		target = jsondoc.Empty(jsondoc.Object)
	}
	type replacement struct {
		at    int
		value jsondoc.Value
	}
	var replaced []replacement
	var added []jsondoc.Member
	for _, m := range patch.Members(0) {
		if !e.Visit(m) || !e.Search(target, m.Key) || !e.Spend(memberSteps) {
			return target
		}
		var value jsondoc.Value
		old, at := target.Lookup(m.Key)
		if m.Value.Kind() != jsondoc.Null {
			value = e.patch(old, m.Value)
		}
		if old.Exists() {
			replaced = append(replaced, replacement{at, value})
		} else if value.Exists() {
			added = append(added, jsondoc.Member{Key: m.Key, Value: value})
		}
	}
	slices.SortFunc(replaced, func(a, b replacement) int { return a.at - b.at })
	positions := make([]int, len(replaced))
	for i, r := range replaced {
		positions[i] = r.at
	}
	return target.Update(positions, func(i int, _ jsondoc.Value) jsondoc.Value { return replaced[i].value }).Append(added...)
}
