package vector

import "slices"

// Hit is a vector with its distance from a query.
type Hit struct {
	ID       ID
	Distance float64
}

// sortHits sorts by ascending distance, then by ID.
func sortHits(hits []Hit) {
	slices.SortFunc(hits, func(a, b Hit) int {
		switch {
		case a.Distance < b.Distance:
			return -1
		case a.Distance > b.Distance:
			return 1
		}
		return int(a.ID) - int(b.ID)
	})
}

// A hitHeap has the largest distance at index 0. Package container/heap would allocate per push.
type hitHeap []Hit

// admits reports whether a distance is among the limit smallest so far. limit must be positive.
func (h hitHeap) admits(distance float64, limit int) bool {
	return len(h) < limit || distance < h[0].Distance
}

// keep adds an admitted hit, and evicts the farthest one if the heap is at its limit.
func (h *hitHeap) keep(hit Hit, limit int) {
	if len(*h) < limit {
		h.push(hit)
	} else {
		h.replaceTop(hit)
	}
}

func (h *hitHeap) push(hit Hit) {
	*h = append(*h, hit)
	s, i := *h, len(*h)-1
	for ; i > 0 && s[(i-1)/2].Distance < hit.Distance; i = (i - 1) / 2 {
		s[i] = s[(i-1)/2]
	}
	s[i] = hit
}

func (h *hitHeap) pop() Hit {
	top, last := (*h)[0], (*h)[len(*h)-1]
	if *h = (*h)[:len(*h)-1]; len(*h) > 0 {
		h.replaceTop(last)
	}
	return top
}

func (h hitHeap) replaceTop(hit Hit) {
	i := 0
	for child := 1; child < len(h); child = 2*i + 1 {
		if child+1 < len(h) && h[child+1].Distance > h[child].Distance {
			child++
		}
		if h[child].Distance <= hit.Distance {
			break
		}
		h[i], i = h[child], child
	}
	h[i] = hit
}
