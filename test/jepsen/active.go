package main

import (
	"fmt"
	"slices"
	"strings"
)

// Where all regions write, a run is of one of three kinds. The keys of a workload are in families, which the first digit of their names tells, and an
// operation stays in one.
const (
	activeOwn    = "own"    // each family is used in one region, which has to be linearizable by itself
	activeHomes  = "homes"  // each has a home, which moves, and is used everywhere: it has to be linearizable all the same
	activeShared = "shared" // all use all: see workload_shared.go
)

const families = 6

// inFamilies are the workloads that the first two can have.
var inFamilies = []string{"register", "append", "set", "counter", "bank", "queue", "lock", "stream"}

// activate makes a plan one in which all regions write. Each second one is shared, or has renewals.
func (p *Plan) activate() {
	p.Active, p.Workload = activeShared, "shared"
	if p.Seed%6 == 3 {
		p.Workload = "renewals"
	}
	if turn := p.Seed / 2; p.Seed%2 == 0 {
		p.Active, p.Workload = []string{activeHomes, activeHomes, activeOwn}[turn%3], inFamilies[turn%uint64(len(inFamilies))]
	}
	if p.Workload == "stream" { // without a home, what is pending would be delivered in the other regions too
		p.Active = activeHomes
	}
}

func familyOf(key string) int { return int(key[strings.IndexAny(key, "0123456789")] - '0') }

func patternOf(family int) string { return fmt.Sprint("*[a-z]", family, "*") }

// letAllWrite has them, and gives keys their homes.
func (w *World) letAllWrite() error {
	orders := [][]string{{"HOME", "*", "ALL"}}
	for family := 0; w.active == activeHomes && family < families; family++ {
		orders = append(orders, []string{"HOME", patternOf(family), regionName(family % len(w.regions))})
	}
	for _, words := range orders {
		if err := w.until(healTime, func() error { return second(w.regions[0].order(orderTimeout, words...)) }); err != nil {
			return fmt.Errorf("%s: %w", strings.Join(words, " "), err)
		}
	}
	return nil
}

// homeOrder returns the words by which the fault home moves something to a region.
func (w *World) homeOrder(e Event) []string {
	switch w.active {
	case "":
		return []string{"HOME", "*", regionName(e.Region)}
	case activeHomes:
		return []string{"HOME", patternOf(int(e.Draw % families)), regionName(e.Region)}
	}
	return []string{"HOME", "unused:*", regionName(e.Region)}
}

// regionFor returns where a client of a region runs an operation.
func (w *World) regionFor(own int, steps []Step) int {
	if w.active == activeOwn {
		return familyOf(steps[0].Key) % len(w.regions)
	}
	return own
}

// takesPart reports whether a role is one of a region that has all slots, and serves.
func takesPart(role string) bool { return slices.Contains([]string{"home", "copy", "active"}, role) }
