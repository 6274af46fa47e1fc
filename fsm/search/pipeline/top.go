package pipeline

// Top keeps the smallest items that it is given, in no particular order. Each call takes logarithmic
// time. Sorting a buffer now and then would be faster in total, but could not pause for writers.
type Top[T any] struct {
	Limit   int
	Compare func(a, b T) int
	Items   []T // A heap, whose first item is the largest.
}

// Admits reports whether an item is among the smallest so far.
func (t *Top[T]) Admits(item T) bool {
	return len(t.Items) < t.Limit || t.Limit > 0 && t.Compare(item, t.Items[0]) < 0
}

// Add adds an item that Admits has accepted. It returns the one that this displaces, or the zero value.
func (t *Top[T]) Add(item T) (displaced T) {
	i := len(t.Items)
	if i < t.Limit {
		for t.Items = append(t.Items, item); i > 0 && t.Compare(t.Items[(i-1)/2], item) < 0; i = (i - 1) / 2 {
			t.Items[i] = t.Items[(i-1)/2]
		}
		t.Items[i] = item
		return displaced
	}
	displaced, i = t.Items[0], 0
	for child := 1; child < len(t.Items); i, child = child, 2*child+1 {
		if child+1 < len(t.Items) && t.Compare(t.Items[child], t.Items[child+1]) < 0 {
			child++
		}
		if t.Compare(item, t.Items[child]) >= 0 {
			break
		}
		t.Items[i] = t.Items[child]
	}
	t.Items[i] = item
	return displaced
}
