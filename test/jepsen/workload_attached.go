package main

// In the workload attached, two leases in each slot attach the same few keys, and their holders
// often disappear. Meanwhile, other clients read, overwrite, delete and recreate these keys, mostly
// in transactions that include a key of another shard. check_attached.go checks the history.

import (
	"fmt"
	"slices"
)

const (
	attachedSlots = 3
	keysPerSlot   = 3
	// attachedGeneration is the number of steps after which new keys are used. It limits the cost
	// of the check, which grows quickly with a key's operations of unknown outcome.
	attachedGeneration = 1000
)

type attachedWorkload struct{ holders, values unique }

func attachedKeys() Workload {
	return Workload{
		Turn:      new(attachedWorkload).turn,
		Last:      func(ops []Op) [][]Step { return append(readLeases(ops), readAttachable(ops)...) },
		Settled:   leaseExpired,
		Check:     checkAttached,
		Coverage:  attachedCoverage,
		NoUpgrade: true,
	}
}

func (w *attachedWorkload) turn(a *actor) {
	slot := a.r.IntN(attachedSlots)
	lease := fmt.Sprintf("{attached%d}lease%d", slot, a.r.IntN(2))
	if f, ok := a.acquire(lease, shortestTTL, &w.holders); ok {
		w.hold(a, f, slot)
		return
	}
	for range 6 {
		a.do(w.maybeCrossShard(a, slot, w.interfere(a, lease, slot))...)
	}
}

// hold looks for the previous holder's keys, attaches keys, and releases or abandons the lease.
func (w *attachedWorkload) hold(a *actor, f Fence, slot int) {
	a.do(f.around(w.maybeCrossShard(a, slot, w.readSlot(slot))...)...)
	for range 1 + a.r.IntN(3) {
		key := a.r.IntN(keysPerSlot)
		steps := []Step{w.step("set", slot, key)}
		if a.oneIn(2) { // a key that is only read must not become attached
			steps = append(steps, w.step([]string{"get", "set"}[a.r.IntN(2)], slot, a.r.IntN(keysPerSlot)))
		}
		if f.Attach = !a.oneIn(4); !f.Attach {
			steps = w.maybeCrossShard(a, slot, steps)
		}
		if a.do(f.around(steps...)...).Outcome != OK {
			return
		}
		if a.oneIn(2) {
			a.do(w.maybeCrossShard(a, slot, []Step{w.step("swap", slot, key)})...)
		}
	}
	if !a.oneIn(3) {
		a.sleep(a.upTo(shortestTTL / 10))
		a.do(f.release())
	}
}

// interfere returns an operation of a client that holds no lease.
func (w *attachedWorkload) interfere(a *actor, lease string, slot int) []Step {
	key := a.r.IntN(keysPerSlot)
	switch n := a.r.IntN(50); {
	case n == 0:
		return []Step{w.step("unlink", slot, key)}
	case n == 1:
		return []Step{w.step("unlink", slot, key), w.step("set", slot, key)}
	case n == 2 && slot == 0:
		return []Step{pinned("lease-revoke", lease, "")}
	case n < 25:
		return []Step{w.step("swap", slot, key)}
	case n < 35:
		return []Step{w.step("get", slot, key)}
	}
	return append(w.readSlot(slot), leaseInfo(lease))
}

// maybeCrossShard usually adds steps on keys that are never attached, and that have their own
// slots if keys are spread. Their number and position vary, and so does the coordinating shard.
func (w *attachedWorkload) maybeCrossShard(a *actor, slot int, steps []Step) []Step {
	for range a.r.IntN(3) {
		other := w.step([]string{"get", "swap", "swap"}[a.r.IntN(3)], slot, keysPerSlot+a.r.IntN(keysPerSlot))
		other.Pinned = false
		steps = slices.Insert(steps, a.r.IntN(len(steps)+1), other)
	}
	return steps
}

func (w *attachedWorkload) readSlot(slot int) (steps []Step) {
	for key := range keysPerSlot {
		steps = append(steps, w.step("get", slot, key))
	}
	return steps
}

func (w *attachedWorkload) step(do string, slot, key int) Step {
	n, value := w.values.next()
	if do == "get" || do == "unlink" {
		value = ""
	}
	return pinned(do, fmt.Sprintf("{attached%d}%d-%d", slot, key, n/attachedGeneration), value)
}

func readAttachable(ops []Op) (reads [][]Step) {
	for key := range opsByDataKey(ops) {
		reads = append(reads, []Step{pinned("get", key, "")})
	}
	return reads
}
