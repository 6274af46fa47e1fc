package keyspace

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
)

// TestHashExpiryAgainstModel sets, deletes, expires and keeps fields at random, and compares what comes due with a map.
func TestHashExpiryAgainstModel(t *testing.T) {
	r := seeded(t)
	lim := DefaultLimits()
	for range 40 {
		h, model := new(Hash), map[string]int64{}
		for now := int64(1); now < 400; now++ {
			field := strconv.Itoa(r.IntN(60))
			_, there := model[field]
			at := now + 1 + int64(r.IntN(50))
			switch r.IntN(6) {
			case 0:
				h.Set([]byte(field), []byte("v"), &lim)
				model[field] = 0
			case 1:
				h.Delete([]byte(field))
				delete(model, field)
			case 2:
				if h.SetExpire([]byte(field), 0); there {
					model[field] = 0
				}
			case 3:
				if h.SetExpire([]byte(field), at); there {
					model[field] = at
				}
			default:
				if h.SetExpiring([]byte(field), []byte(field), at, &lim) == there {
					t.Fatalf("%s is new, or not", field)
				}
				model[field] = at
			}
			if r.IntN(20) == 0 {
				h = h.Clone()
			}
			if r.IntN(10) == 0 {
				now += int64(r.IntN(60))
			}
			living := maps.Clone(model)
			maps.DeleteFunc(living, func(_ string, at int64) bool { return at != 0 && at <= now })
			if got := fieldTimes(h.Living(now)); !maps.Equal(got, living) {
				t.Fatalf("at %d: %v, want %v", now, got, living)
			}
			for last := int64(0); ; {
				field, due := h.NextExpired(now)
				if !due {
					break
				}
				if at := h.ExpireAt(field); at != model[string(field)] || at < last || at > now {
					t.Fatalf("%s comes due at %d, after one at %d; want %d", field, at, last, model[string(field)])
				} else {
					last = at
				}
				delete(model, string(field))
				h.Delete(field)
			}
			if got := fieldTimes(h); !maps.Equal(got, model) {
				t.Fatalf("at %d: %v are left, want %v", now, got, model)
			}
			timed := slices.DeleteFunc(slices.Sorted(maps.Values(model)), func(at int64) bool { return at == 0 })
			if h.Volatile() != len(timed) || len(timed) > 0 && h.NextExpiry() != timed[0] {
				t.Fatalf("%d fields expire, the first at %d; want %v", h.Volatile(), h.NextExpiry(), timed)
			}
			if x := h.big(); x != nil && x.due != nil && len(x.due.heap) > 2*len(timed)+17 {
				t.Fatalf("%d times are noted for %d fields", len(x.due.heap), len(timed))
			}
		}
	}
}

func fieldTimes(h *Hash) map[string]int64 {
	all := map[string]int64{}
	h.EachTimed(func(field, _ []byte, at int64) bool { all[string(field)] = at; return true })
	return all
}

// TestTimedHashes: hashes come due in the order of their fields, wherever they move, and nothing is noted for ever.
func TestTimedHashes(t *testing.T) {
	r := seeded(t)
	ks := New(3, DefaultLimits())
	next := func() int64 {
		first := int64(0)
		for db := range ks.Databases() {
			for slot := range uint16(hashslot.Count) {
				for i := range ks.DB(db).Slot(slot).Len() {
					if at := ks.DB(db).Slot(slot).At(i).Hash().NextExpiry(); at != 0 && (first == 0 || at < first) {
						first = at
					}
				}
			}
		}
		return first
	}
	for step := range 3000 {
		db, key := r.IntN(3), fmt.Appendf(nil, "k%d", r.IntN(12))
		slot := hashslot.Of(key)
		e := ks.DB(db).Find(slot, key)
		switch n := r.IntN(20); {
		case n == 0:
			ks.Flush(db)
		case n == 1:
			ks.Swap(db, r.IntN(3))
		case n == 2 && e != nil:
			ks.Overwrite(db, slot, e, key)
			fallthrough
		case n < 5:
			ks.Delete(db, slot, key)
		case n < 7 && e != nil: // to another key, as RENAME does
			to := fmt.Appendf(nil, "k%d", r.IntN(12))
			ks.Modify(db, slot, e)
			v := e.Value
			ks.Delete(db, slot, key)
			ks.Set(db, hashslot.Of(to), to, v, false)
		default:
			if e == nil {
				e = ks.Add(db, slot, key, NewHashValue(new(Hash)))
			} else {
				ks.Modify(db, slot, e)
			}
			e.Hash().SetExpiring([]byte(strconv.Itoa(r.IntN(3))), []byte("v"), int64(r.IntN(1000)), &ks.Limits)
		}
		ks.Settle()
		if _, _, _, _, ok := ks.NextTimed(); ok && r.IntN(5) == 0 {
			ks.ParkTimed()
		}
		if step%50 != 0 {
			continue
		}
		ks.Unpark()
		want := next()
		at, db, slot, key, ok := ks.NextTimed()
		if ok != (want != 0) || at != want || ok && ks.DB(db).Find(slot, key).Hash().NextExpiry() != at {
			t.Fatalf("step %d: %s at %d, want %d", step, key, at, want)
		}
		if early, _ := ks.NextExpiry(); early != want {
			t.Fatalf("step %d: the next expiry is %d, want %d", step, early, want)
		}
		for db := range 3 {
			timed, now := 0, r.Int64N(1000)
			ks.DB(db).Scan(0, 100, func(e *Entry) {
				timed += min(e.timedFields(), 1)
				if due, _ := e.Hash().CountDue(now); e.Hash().AllDue(now) != (due == e.Hash().Len()) {
					t.Fatalf("step %d: AllDue is wrong with %d of %d fields", step, due, e.Hash().Len())
				}
			})
			if ks.Timed(db) != timed {
				t.Fatalf("step %d: %d hashes are noted, want %d", step, ks.Timed(db), timed)
			}
		}
		if ks.Used() != ks.Recount() {
			t.Fatalf("%d bytes are used, want %d", ks.Used(), ks.Recount())
		}
	}
}

// TestCountDue: how many fields are due is right after whatever changes, and costs little when it is asked again.
func TestCountDue(t *testing.T) {
	r := seeded(t)
	lim := DefaultLimits()
	for range 200 {
		h := new(Hash)
		for range 300 {
			field, at := fmt.Appendf(nil, "%d", r.IntN(40)), int64(r.IntN(3))*int64(1+r.IntN(30))
			switch r.IntN(4) {
			case 0:
				h.Delete(field)
			case 1:
				h.SetExpire(field, at)
			default:
				h.SetExpiring(field, []byte("v"), at, &lim)
			}
			now, want, latest := int64(r.IntN(70)), 0, int64(0)
			h.EachTimed(func(_, _ []byte, at int64) bool {
				if at != 0 && at <= now {
					want++
					latest = max(latest, at)
				}
				return true
			})
			n, last := h.CountDue(now)
			if n != want || last < latest || last > now || len(h.Due(now)) != want {
				t.Fatalf("at %d %d are due, the last at %d; want %d and %d", now, n, last, want, latest)
			}
		}
	}
}
