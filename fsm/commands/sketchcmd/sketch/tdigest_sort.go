package sketch

import "slices"

// Sorting is most of the work of a t-digest. Its input consists of sorted runs of centroids, and of
// single observations. This merge sort keeps the runs, and unlike slices.SortFunc, it makes no call
// for a comparison.

func (c centroid) less(o centroid) bool {
	return c.mean < o.mean || c.mean == o.mean && c.weight < o.weight
}

// sortNodes sorts by mean, and then by weight.
func sortNodes(nodes []centroid) {
	const usual = 320 // This suffices at the default compression, and stays on the stack.
	mergeSort(nodes, slices.Grow(make([]centroid, 0, usual), len(nodes)/2))
}

// mergeSort needs an empty buffer with room for half of the nodes.
func mergeSort(nodes, buf []centroid) {
	const shortest = 24
	if len(nodes) <= shortest {
		for i, c := range nodes {
			for ; i > 0 && c.less(nodes[i-1]); i-- {
				nodes[i] = nodes[i-1]
			}
			nodes[i] = c
		}
		return
	}
	j := len(nodes) / 2
	mergeSort(nodes[:j], buf)
	if mergeSort(nodes[j:], buf); !nodes[j].less(nodes[j-1]) {
		return
	}
	at := 0
	for _, c := range append(buf, nodes[:j]...) {
		for ; j < len(nodes) && nodes[j].less(c); at, j = at+1, j+1 {
			nodes[at] = nodes[j]
		}
		nodes[at], at = c, at+1
	}
}
