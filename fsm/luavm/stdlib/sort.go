package stdlib

import "github.com/quorate/quorate/fsm/luavm"

// sorter is a quicksort whose pivot is the median of the first, middle and last element. The sort
// is not stable, so it must compare and exchange exactly as Redis does to give the same order.
type sorter struct {
	state   *luavm.State
	table   *luavm.Table
	compare luavm.Value // nil for the < operator
}

func tableSort(s *luavm.State) int {
	q := sorter{state: s, table: s.CheckTable(1), compare: s.Arg(2)}
	if !q.compare.IsNil() {
		s.CheckFunction(2)
	}
	q.sort(1, q.table.Len())
	return 0
}

// sort recurses only into the smaller part, which bounds the depth.
func (q *sorter) sort(low, high int) {
	for low < high {
		if q.order(low, high); high-low == 1 {
			return
		}
		middle := low + (high-low)/2
		if !q.order(low, middle) {
			q.order(middle, high)
		}
		if high-low == 2 {
			return
		}
		if split := q.partition(low, middle, high); split-low < high-split {
			q.sort(low, split-1)
			low = split + 1
		} else {
			q.sort(split+1, high)
			high = split - 1
		}
	}
}

// order exchanges two elements if the second is smaller, and reports whether it did.
func (q *sorter) order(i, j int) bool {
	a, b := q.table.GetInt(i), q.table.GetInt(j)
	if !q.less(b, a) {
		return false
	}
	q.table.SetInt(i, b)
	q.table.SetInt(j, a)
	return true
}

// partition moves the pivot from middle to its final position, which it returns.
func (q *sorter) partition(low, middle, high int) int {
	t := q.table
	pivot := t.GetInt(middle)
	q.swap(middle, high-1)
	for i, j := low+1, high-2; ; i, j = i+1, j-1 {
		a := t.GetInt(i)
		for ; q.less(a, pivot); a = t.GetInt(i) {
			q.check(i <= high)
			i++
		}
		b := t.GetInt(j)
		for ; q.less(pivot, b); b = t.GetInt(j) {
			q.check(j >= low)
			j--
		}
		if j < i {
			q.swap(high-1, i)
			return i
		}
		t.SetInt(i, b)
		t.SetInt(j, a)
	}
}

func (q *sorter) check(inRange bool) {
	if !inRange {
		q.state.Errorf("invalid order function for sorting")
	}
}

func (q *sorter) swap(i, j int) {
	a, b := q.table.GetInt(i), q.table.GetInt(j)
	q.table.SetInt(i, b)
	q.table.SetInt(j, a)
}

func (q *sorter) less(a, b luavm.Value) bool {
	q.state.Spend(1)
	if q.compare.IsNil() {
		return q.state.Less(a, b)
	}
	return q.state.Call1(q.compare, a, b).Truthy()
}
