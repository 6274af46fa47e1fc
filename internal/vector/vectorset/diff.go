package vectorset

// This file finds the differences between two versions of a vector set. Each is an immutable tree,
// sorted by name, and they share most nodes. The set's search graph lags behind its writes, so the
// background worker uses a diff to update the graph, and a search to find the elements that it
// lacks.

// A cursor is the stack of what remains of an in-order traversal.
type cursor []part

// A part is a whole subtree or a single element. The zero part marks the end.
type part struct {
	tree    *tree
	element *Element
}

func (c *cursor) push(t *tree) {
	if t != nil {
		*c = append(*c, part{tree: t})
	}
}

func (c *cursor) top() part {
	if len(*c) == 0 {
		return part{}
	}
	return (*c)[len(*c)-1]
}

func (c *cursor) pop() part {
	p := c.top()
	*c = (*c)[:len(*c)-1]
	return p
}

// split replaces the subtree on top with its parts.
func (c *cursor) split() {
	t := c.pop().tree
	c.push(t.right)
	*c = append(*c, part{element: t.element})
	c.push(t.left)
}

// A diff compares two trees, and skips the subtrees that they share.
type diff struct{ from, to cursor }

func newDiff(from, to *tree) (d diff) {
	d.from.push(from)
	d.to.push(to)
	return d
}

func (d *diff) done() bool { return len(d.from)+len(d.to) == 0 }

// step advances by a constant amount, and requires that the diff is not done. It may find an
// element that was removed, one that was added, or both if a vector was replaced.
func (d *diff) step() (removed, added *Element) {
	switch a, b := d.from.top(), d.to.top(); {
	case a == b:
		d.from.pop()
		d.to.pop()
	case a.tree.len() > b.tree.len():
		d.from.split()
	case b.tree != nil:
		d.to.split()
	case b.element == nil || a.element != nil && a.element.Name < b.element.Name:
		removed = d.from.pop().element
	case a.element == nil || b.element.Name < a.element.Name:
		added = d.to.pop().element
	default:
		if removed, added = d.from.pop().element, d.to.pop().element; removed.sameVector(added) {
			return nil, nil
		}
	}
	return removed, added
}
