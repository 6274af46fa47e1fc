package jsondoc

import "slices"

// This file has the last stage of Parse, whose input is canonical text: valid JSON without white
// space or duplicate names. Each array or object above FlatSize bytes becomes a B-tree, so that a
// command can find or change a member without scanning or copying the whole text.

// A loader builds the trees for canonical text. It first finds all containers above FlatSize in one
// pass. Measuring each container when it is reached would scan the text once for each level.
type loader struct {
	text  string
	large []int // The offsets of those that are not built yet, in ascending order.
}

// load returns the value of a container above FlatSize. It does not retain text.
func load(text string) Value {
	l, open := loader{text: text}, make([]int, 0, MaxDepth)
	for i := 0; i < len(text); i++ {
		if !structural[text[i]] {
			continue
		}
		switch text[i] {
		case '"':
			i = skipString(text, i) - 1
		case '[', '{':
			open = append(open, i)
		case ']', '}':
			if start := open[len(open)-1]; i+1-start > FlatSize {
				l.large = append(l.large, start)
			}
			open = open[:len(open)-1]
		}
	}
	slices.Sort(l.large)
	return l.value(0)
}

// value returns the value at an offset. Unless it is a tree, it refers to the text.
func (l *loader) value(start int) Value {
	s := l.text
	if len(l.large) == 0 || l.large[0] != start {
		return Value{text: s[start:skipValue(s, start)]}
	}
	l.large = l.large[1:]
	b := Builder{object: s[start] == '{', packer: packer{limit: leafSize}}
	for i := start; i == start || s[i] == ','; {
		var m Member
		if b.object {
			m.Key = Key(s[i+1 : skipString(s, i+1)])
			i += len(m.Key) + 1
		}
		m.Value = l.value(i + 1)
		i += m.Value.Size() + 1
		b.Add(m)
	}
	return b.Value()
}
