package lease

import "container/heap"

// The orders of a queue.
const (
	byDeadline = iota
	byTTL
)

// queue is a priority queue of leases. It implements heap.Interface.
type queue struct {
	order   int
	records []*Record
}

func (q *queue) Len() int { return len(q.records) }

func (q *queue) Less(i, j int) bool {
	a, b := q.records[i], q.records[j]
	switch {
	case q.order == byTTL:
		return a.TTL < b.TTL
	case a.Deadline != b.Deadline:
		return a.Deadline < b.Deadline
	}
	return Compare(a.Key, b.Key) < 0 // All replicas must expire leases in the same order.
}

func (q *queue) Swap(i, j int) {
	q.records[i], q.records[j] = q.records[j], q.records[i]
	q.records[i].position[q.order], q.records[j].position[q.order] = i+1, j+1
}

func (q *queue) Push(record any) {
	r := record.(*Record)
	q.records = append(q.records, r)
	r.position[q.order] = len(q.records)
}

func (q *queue) Pop() any {
	last := len(q.records) - 1
	r := q.records[last]
	q.records[last], r.position[q.order] = nil, 0
	q.records = q.records[:last]
	return r
}

func (q *queue) first() *Record {
	if len(q.records) == 0 {
		return nil
	}
	return q.records[0]
}

func (q *queue) remove(r *Record) {
	if at := r.position[q.order]; at != 0 {
		heap.Remove(q, at-1)
	}
}
