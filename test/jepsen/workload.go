package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Workload is what clients do, and how their history is judged.
type Workload struct {
	// First is done before the clients begin; it may be nil.
	First func() [][]Step
	// Next returns a client's next operation. Several clients call it at once.
	Next func(r *rand.Rand) []Step
	// Done is called with the outcome of each of these; it may be nil.
	Done func(r *rand.Rand, o Op)
	// Turn replaces Next and Done if a client's operations depend on its earlier replies. Every
	// client calls it repeatedly.
	Turn func(a *actor)
	// Finish, if set, continues with the clients once the cluster has recovered from all faults.
	Finish func(actors []*actor) error
	// Last returns reads that are made at every node at the end, when all faults are over.
	Last func(ops []Op) [][]Step
	// Settled, if set, returns an error if one of the last reads must be repeated.
	Settled func(o Op) error
	// Annotate, if set, returns records about the faults, which are added to the history.
	Annotate func(plan *Plan, faults []span) []Op
	// Check returns what the history violates.
	Check func(ops []Op) error
	// Coverage, if set, describes what a correct history has exercised, and reports whether that
	// is enough for a valid run.
	Coverage func(ops []Op) (summary string, enough bool)
	// Favors lists the faults that make up about half of a plan with "-faults all".
	Favors []string
	// NoUpgrade is set if the first release cannot run the workload.
	NoUpgrade bool
	// UsesCatalog is set if the workload defines captures or indexes. It cannot run with regions.
	UsesCatalog bool
	// AllowsLoss is set if the workload can run with the faults in faults_recovery.go.
	AllowsLoss bool
	// Timeout is how long clients wait for a reply; 0: clientTimeout.
	Timeout time.Duration
}

// workloads makes each by its name.
var workloads = map[string]func() Workload{
	"register": registers,
	"append":   appends,
	"set":      sets,
	"counter":  counters,
	"bank":     bank,
	"queue":    queues,
	"once":     onces,
	"lock":     locks,
	"stream":   streams,
	"ttl":      ttls,
	"script":   scripts,
	"places":   places,
	"shared":   shared,

	"fenced":     fencedSets,
	"lease-time": leaseTimes,
	"attached":   attachedKeys,

	"capture": capturedWrites,
	"mirror":  mirrors,

	"search": searches,

	"own-writes": ownWrites,
	"renewals":   renewals,
}

// workloadNames returns those that aren't for regions only.
func workloadNames() []string {
	var out []string
	for name := range workloads {
		if !slices.Contains([]string{"places", "shared", "own-writes", "renewals"}, name) {
			out = append(out, name)
		}
	}
	sort.Strings(out)
	return out
}

// unique numbers the values of a run. They are never used twice, so that each read shows whose write it has seen.
type unique struct{ n atomic.Int64 }

func (u *unique) next() (int64, string) {
	n := u.n.Add(1)
	return n, strconv.FormatInt(n, 10)
}

// readAll returns one read for each key of a history.
func readAll(do string) func([]Op) [][]Step {
	return func(ops []Op) [][]Step {
		var out [][]Step
		seen := map[string]bool{}
		for _, o := range ops {
			for _, s := range o.Steps {
				for key := range strings.FieldsSeq(s.Key) {
					if !seen[key] {
						seen[key] = true
						out = append(out, []Step{{Do: do, Key: key}})
					}
				}
			}
		}
		return out
	}
}

// registers are strings that are written, read and exchanged. A key is used for a few hundred operations: the
// cost of the check grows quickly with them.
func registers() Workload {
	var u unique
	return Workload{
		Next: func(r *rand.Rand) []Step {
			n, v := u.next()
			s := Step{Do: "get", Key: fmt.Sprintf("register%d-%d", r.IntN(6), n/1000)}
			switch r.IntN(5) {
			case 0, 1:
				s.Do, s.Value = "set", v
			case 2:
				s.Do, s.Value = "swap", v
			}
			return []Step{s}
		},
		Last:  readAll("get"),
		Check: checkRegisters,
	}
}

// appends are transactions of one to four steps, which append unique numbers to lists of one slot or read them.
func appends() Workload {
	var u unique
	return Workload{
		Next: func(r *rand.Rand) []Step {
			var out []Step
			tag := r.IntN(6)
			for range 1 + r.IntN(4) {
				n, v := u.next()
				s := Step{Do: "list", Key: fmt.Sprintf("{append%d}%d-%d", tag, r.IntN(3), n/2000)}
				if r.IntN(2) == 0 {
					s.Do, s.Value = "append", v
				}
				out = append(out, s)
			}
			return out
		},
		Last:  readAll("list"),
		Check: checkAppends,
	}
}

// sets get unique members.
func sets() Workload {
	var u unique
	return Workload{
		Next: func(r *rand.Rand) []Step {
			n, v := u.next()
			s := Step{Do: "add", Key: fmt.Sprintf("set%d-%d", r.IntN(6), n/2000), Value: v}
			if r.IntN(4) == 0 {
				s.Do, s.Value = "members", ""
			}
			return []Step{s}
		},
		Last:  readAll("members"),
		Check: checkSets,
	}
}

// counters go up by one.
func counters() Workload {
	return Workload{
		Next: func(r *rand.Rand) []Step {
			s := Step{Do: "incr", Key: fmt.Sprint("counter", r.IntN(6)), Value: "1"}
			if r.IntN(3) == 0 {
				s.Do, s.Value = "get", ""
			}
			return []Step{s}
		},
		Last:  readAll("get"),
		Check: checkCounters,
	}
}

const (
	accounts = 5
	wealth   = 100 // of each account at first
)

func account(bank, i int) string { return fmt.Sprintf("{bank%d}%d", bank, i) }

func balances(bank int) (out []Step) {
	for i := range accounts {
		out = append(out, Step{Do: "get", Key: account(bank, i)})
	}
	return out
}

// bank moves money between the accounts of one slot, in transactions and in scripts. Even banks are those of
// scripts, and of transactions with watched keys, which never overdraw.
func bank() Workload {
	const banks = 6
	each := func(do string) (out [][]Step) {
		for b := range banks {
			steps := balances(b)
			for i := range steps {
				steps[i].Do = do
				if do == "set" {
					steps[i].Value = strconv.Itoa(wealth)
				}
			}
			out = append(out, steps)
		}
		return out
	}
	return Workload{
		First: func() [][]Step { return each("set") },
		Next: func(r *rand.Rand) []Step {
			b, from := r.IntN(banks), r.IntN(accounts)
			to, sum := (from+1+r.IntN(accounts-1))%accounts, 1+r.IntN(30)
			switch {
			case r.IntN(3) == 0:
				return balances(b)
			case b%2 == 0:
				return []Step{{Do: [...]string{"transfer", "watched"}[r.IntN(2)], Key: account(b, from) + " " + account(b, to), Value: strconv.Itoa(sum)}}
			}
			return []Step{{Do: "incr", Key: account(b, from), Value: strconv.Itoa(-sum)}, {Do: "incr", Key: account(b, to), Value: strconv.Itoa(sum)}}
		},
		Last:  func([]Op) [][]Step { return each("get") },
		Check: checkBank,
	}
}

// queues are pairs of lists to which some append, and from which others take with pops that wait, at one list or at both.
func queues() Workload {
	var u unique
	return Workload{
		Next: func(r *rand.Rand) []Step {
			_, v := u.next()
			queue := r.IntN(3)
			list := func(i int) string { return fmt.Sprintf("{queue%d}%d", queue, i) }
			s := Step{Do: "append", Key: list(r.IntN(2)), Value: v}
			if r.IntN(2) == 0 {
				s.Do, s.Value = "pop", ""
				if r.IntN(2) == 0 {
					s.Key = list(0) + " " + list(1)
				}
			}
			return []Step{s}
		},
		Last:  readAll("list"),
		Check: checkQueues,
	}
}

// lockTime is for how long a lock is held, in milliseconds. Nobody gives one back.
const lockTime = 100

// locks expire, and each holder gets a token that is higher than those before.
func locks() Workload {
	next := func(i int) []Step {
		return []Step{{Do: "lock", Key: fmt.Sprintf("{lock%d}", i), Value: strconv.Itoa(lockTime)}}
	}
	return Workload{
		Next:  func(r *rand.Rand) []Step { return next(r.IntN(6)) },
		Last:  func([]Op) [][]Step { return [][]Step{next(0), next(1), next(2), next(3), next(4), next(5)} },
		Check: checkLocks,
	}
}
