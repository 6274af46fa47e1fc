package store

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// TestAllKeysLockAgainstModel takes the lock, and then causes random events that may end it. While
// it lasts, only the holder writes, and others read only if it is shared. Afterward, the holder's
// steps are refused and all others continue. They are also refused once the slots have changed.
func TestAllKeysLockAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	synctest.Test(t, func(t *testing.T) {
		g, slots, epoch := openFailing(t, nil), &fsm.SlotSet{}, uint64(1)
		slots.Add(0, hashslot.Count-1)
		for round := range 60 {
			lock := AllKeysLock{Holder: uint64(round + 1), Node: "n", Shared: r.IntN(2) == 0, Lifetime: time.Duration(r.IntN(2)) * time.Second}
			must(t, g.LockAllKeys(t.Context(), lock))
			read, written, marked := make(chan error, 1), make(chan error, 1), make(chan error, 1)
			go func() { read <- errOf(doLines(g, "GET k")) }()
			go func() { written <- errOf(doLines(g, "SET k v")) }()
			go func() { marked <- errOf(g.Mark()) }()
			lasts, moved := true, false
			for range 3 {
				switch r.IntN(8) {
				case 0:
					time.Sleep(time.Second + time.Millisecond)
					lasts = lasts && lock.Lifetime == 0
				case 1:
					g.UnlockAllKeysOf([]string{"n", ""}[r.IntN(2)])
					lasts = false
				case 2:
					g.UnlockAllKeysOf("other")
				case 3:
					if g.UnlockAllKeys(0) || g.UnlockAllKeys(lock.Holder+1) {
						t.Fatal("another holder has ended the lock")
					}
				case 4:
					epoch, moved = epoch+1, true
					must(t, g.Propose(&fsm.Unit{Ops: fsm.Own(slots, epoch)}))
				}
				time.Sleep(20 * time.Millisecond) // An entry may wait for more clients.
				if readable := !lasts || lock.Shared; (len(written) == 0) != lasts || (len(read) == 1) != readable || (len(marked) == 1) != readable {
					t.Fatalf("%+v, lasts %v: %d writes, %d reads and %d marks have passed", lock, lasts, len(written), len(read), len(marked))
				}
				// Transactions do not wait. This one may be the holder's own.
				writes, held := r.IntN(2) == 0, uint64(r.IntN(2))*lock.Holder
				var want error
				if held != 0 && (!lasts || moved) {
					want = ErrNotLeader
				} else if held == 0 && lasts && (writes || !lock.Shared) {
					want = ErrAllKeysLocked
				}
				tx := fsm.Across{ID: idOf(round), Node: "a", Home: 2, Held: held}
				err := errOf(g.Lend(t.Context(), tx, neededKeys(writes, "other"), nil))
				if rejected := g.TakeRejected(); !errors.Is(err, want) || rejected != (want == ErrAllKeysLocked) {
					t.Fatalf("%+v, lasts %v: a transaction of %d gets %v, want %v; rejected is %v", lock, lasts, held, err, want, rejected)
				}
				must(t, g.TakeBack(tx.ID, 0, nil))
				step := unitOf("INCR n")
				step.Held = lock.Holder
				if err := g.Do(step); (err == nil) != (lasts && !moved) {
					t.Fatalf("%+v, lasts %v, moved %v: a step gets %v", lock, lasts, moved, err)
				}
			}
			if g.UnlockAllKeys(lock.Holder) != lasts {
				t.Fatalf("%+v: UnlockAllKeys does not report that lasts is %v", lock, lasts)
			}
			must(t, errors.Join(<-read, <-written, <-marked))
		}
	})
}
