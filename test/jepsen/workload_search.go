package main

// In the workload search, clients write, delete and query hashes and JSON documents. Two of them
// create, alter and drop side indexes and aliases instead, and query each change at every node.
// check_search.go checks the history.

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"
)

const (
	definingClients = 2
	// A write with an unknown outcome can excuse a missing key forever, so clients move on to new
	// keys after this many writes.
	writesPerBatch = 200
)

type searchWorkload struct {
	versions, names unique
	changing        atomic.Value // The name of the definition that was changed last.
}

func searches() Workload {
	w := new(searchWorkload)
	w.changing.Store(hashDocs)
	return Workload{
		First: func() (all [][]Step) {
			for _, docType := range docTypes {
				all = append(all, []Step{{Do: "index-ensure", Key: docType, Value: docType}})
			}
			return all
		},
		Turn:        w.turn,
		Last:        w.queryAllBatches,
		Check:       checkSearch,
		Coverage:    searchCoverage,
		Favors:      []string{"capture-slots", "slots", "kill", "pause", "lead", "half"},
		NoUpgrade:   true,
		UsesCatalog: true,
	}
}

func anyOf[T any](a *actor, choices []T) T { return choices[a.r.IntN(len(choices))] }

func (w *searchWorkload) batch() int { return int(w.versions.n.Load() / writesPerBatch) }

func (w *searchWorkload) turn(a *actor) {
	switch {
	case a.id < definingClients:
		w.define(a)
	case a.oneIn(2):
		a.do(w.write(a)...)
	case a.oneIn(15): // Rare, because it pauses all writes.
		a.do(w.snapshot(a)...)
	case a.oneIn(8):
		a.do(w.query(a).on(w.changing.Load().(string)))
	default:
		if a.oneIn(10) {
			a.client.clients[0].leave()
		}
		a.do(w.query(a).on(anyOf(a, docTypes)))
	}
}

func (w *searchWorkload) write(a *actor) (steps []Step) {
	group := a.r.IntN(groupsPerBatch)
	keys := groupKeys(w.batch(), group)
	if group >= atomicGroups {
		keys = []string{anyOf(a, keys)}
	}
	s := Step{Do: "doc-put"}
	if _, s.Value = w.versions.next(); a.oneIn(4) {
		s = Step{Do: "doc-delete"}
	}
	for _, s.Key = range keys {
		steps = append(steps, s)
	}
	return steps
}

func (w *searchWorkload) query(a *actor) searchQuery {
	q := searchQuery{anyOf(a, queryForms), anyOf(a, slices.Sorted(maps.Keys(searchFilters))), w.batch()}
	if q.filter == "added" {
		q.filter = "all"
	}
	if a.oneIn(5) {
		q.batch = a.r.IntN(q.batch + 1)
	}
	return q
}

// snapshot returns a transaction that queries both types of documents, and usually reads a group.
func (w *searchWorkload) snapshot(a *actor) []Step {
	batch := w.batch()
	steps := []Step{searchQuery{"search", "all", batch}.on(hashDocs), searchQuery{"aggregate", "all", batch}.on(jsonDocs)}
	keys := groupKeys(batch, a.r.IntN(groupsPerBatch))
	for _, key := range keys[a.r.IntN(len(keys)+1):] {
		steps = append(steps, Step{Do: "doc-get", Key: key})
	}
	a.r.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

// define takes a new index and a new alias through their states. Each name is used for both types
// of documents, which exposes outdated caches. After an error the names are abandoned, so the
// server never has a reason to refuse a change.
func (w *searchWorkload) define(a *actor) {
	n, id := w.names.next()
	index, alias, first, other := "side"+id, "alias"+id, docTypes[n%2], docTypes[1-n%2]
	for _, s := range []Step{
		{Do: "index-create", Key: index, Value: first},
		{Do: "alias-add", Key: alias, Value: first},
		{Do: "index-alter", Key: index, Value: first + altered},
		{Do: "alias-update", Key: alias, Value: other},
		{Do: "index-drop", Key: index},
		{Do: "index-create", Key: index, Value: other},
		{Do: "alias-delete", Key: alias},
	} {
		if w.changing.Store(s.Key); !a.running() || a.do(s).Outcome != OK {
			break
		}
		if !a.oneIn(4) { // Otherwise, the nodes' caches skip a state.
			w.queryEveryNode(a, s.Key)
		}
		a.sleep(a.upTo(100 * time.Millisecond))
	}
	for done := false; !done && a.running(); {
		done = a.do(Step{Do: "index-clean", Key: index}).Outcome == OK
	}
}

func (w *searchWorkload) queryEveryNode(a *actor, name string) {
	c := a.client.clients[0]
	for _, node := range a.r.Perm(len(c.addrs)) {
		c.close()
		c.at = node
		q := w.query(a)
		if a.oneIn(3) {
			q.filter = "added"
		}
		a.do(q.on(name))
	}
}

func (w *searchWorkload) queryAllBatches([]Op) (all [][]Step) {
	for batch := range w.batch() + 1 {
		for _, index := range docTypes {
			all = append(all, []Step{searchQuery{"search", "all", batch}.on(index)})
		}
	}
	return all
}
