package wal

import "slices"

// Groups returns the groups that have entries in the log, in order.
func (w *WAL) Groups() []uint32 {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []uint32
	for id, x := range w.groups {
		if x.count > 0 {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}
