package partialsort

import (
	"math/bits"
	"slices"
)

// Sort rearranges s so that positions first to last, inclusive, hold the elements that a full sort
// would put there. The other elements may remain unsorted. The sort is not stable.
func Sort[E any](s []E, first, last int, compare func(a, b *E) int) {
	sortPart(s, first, last, 4*bits.Len(uint(len(s))), compare)
}

// sortPart is Sort with a limit on the partitioning depth, at which it falls back to a stable sort.
func sortPart[E any](s []E, first, last, depth int, compare func(a, b *E) int) {
	lo, hi := 0, len(s) // The range that remains to be sorted.
	for ; ; depth-- {
		a := s[lo:hi]
		n := len(a)
		if depth == 0 {
			slices.SortStableFunc(a, func(x, y E) int { return compare(&x, &y) })
			return
		}
		if n < 7 {
			for i := 1; i < n; i++ {
				for j := i; j > 0 && compare(&a[j-1], &a[j]) > 0; j-- {
					a[j-1], a[j] = a[j], a[j-1]
				}
			}
			return
		}
		less, greater := partition(a, compare)
		if less > 1 && first < lo+less && last >= lo {
			sortPart(a[:less], first-lo, last-lo, depth-1, compare)
		}
		if greater <= 1 || first >= hi || last < hi-greater {
			return
		}
		lo = hi - greater
	}
}

// partition moves the elements less than a pivot to the front of a, and the greater ones to the
// end. It returns the size of both groups.
func partition[E any](a []E, compare func(a, b *E) int) (less, greater int) {
	n := len(a)
	p := pivot(a, compare)
	a[0], a[p] = a[p], a[0]
	// Elements equal to the pivot collect at both ends, and are then moved to the middle.
	left, i, j, right := 1, 1, n-1, n-1
	for {
		for i <= j {
			c := compare(&a[i], &a[0])
			if c > 0 {
				break
			}
			if c == 0 {
				a[left], a[i] = a[i], a[left]
				left++
			}
			i++
		}
		for i <= j {
			c := compare(&a[j], &a[0])
			if c < 0 {
				break
			}
			if c == 0 {
				a[j], a[right] = a[right], a[j]
				right--
			}
			j--
		}
		if i > j {
			break
		}
		a[i], a[j] = a[j], a[i]
		i++
		j--
	}
	swapRanges(a, 0, i, min(left, i-left))
	swapRanges(a, i, n, min(right-j, n-1-right))
	return i - left, right - j
}

// swapRanges swaps a[from:from+k] with a[end-k:end].
func swapRanges[E any](a []E, from, end, k int) {
	for x := range k {
		a[from+x], a[end-k+x] = a[end-k+x], a[from+x]
	}
}

// pivot returns the index of the pivot: the middle element of a small slice, the median of three
// for a medium one, and the median of three such medians for a large one.
func pivot[E any](a []E, compare func(a, b *E) int) int {
	n := len(a)
	mid := n / 2
	if n == 7 {
		return mid
	}
	median := func(i, j, k int) int {
		if compare(&a[i], &a[j]) < 0 {
			switch {
			case compare(&a[j], &a[k]) < 0:
				return j
			case compare(&a[i], &a[k]) < 0:
				return k
			}
			return i
		}
		switch {
		case compare(&a[j], &a[k]) > 0:
			return j
		case compare(&a[i], &a[k]) < 0:
			return i
		}
		return k
	}
	low, high := 0, n-1
	if n > 40 {
		d := n / 8
		low = median(low, low+d, low+2*d)
		mid = median(mid-d, mid, mid+d)
		high = median(high-2*d, high-d, high)
	}
	return median(low, mid, high)
}
