package types

import (
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// regions is a database with two regions, whose traffic passes through the test.
type regions struct {
	eu, us *cluster
	link   sync.RWMutex // Nothing passes while it is locked for writing.
	bytes  atomic.Int64 // What has passed.
}

// startRegions stores the values in the primary region eu, and then adds the secondary region us.
func startRegions(t *testing.T, vs values, usArgs ...string) *regions {
	return startRegionsWith(t, vs, nil, usArgs)
}

func startRegionsWith(t *testing.T, vs values, euArgs, usArgs []string) *regions {
	r := &regions{}
	var addr string
	r.eu, addr = r.start(t, euArgs...)
	r.us, _ = r.start(t, usArgs...)
	r.eu.fill(t, vs)
	r.eu.await(t, "OK", "REGIONS", "CREATE", "eu")
	r.us.await(t, "OK", "REGIONS", "JOIN", "us", addr)
	r.us.await(t, strconv.Itoa(len(vs)), "DBSIZE")
	catchUp(t, r.eu, r.us)
	return r
}

func (r *regions) start(t *testing.T, args ...string) (c *cluster, proxy string) {
	var target atomic.Pointer[cluster]
	proxy = listen(t, func(in net.Conn) {
		out, err := net.Dial("tcp", target.Load().Addr(0))
		if err != nil {
			return
		}
		go r.relay(in, out) // Ends with either connection.
		r.relay(out, in)
	})
	args = append(args, "--quorate-region-secret", "the secret of these regions",
		"--quorate-region-addresses", proxy)
	target.Store(start(t, 1, args...))
	return target.Load(), proxy
}

func (r *regions) relay(to io.WriteCloser, from io.Reader) {
	defer to.Close()
	for buf := make([]byte, 64<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		r.bytes.Add(int64(n))
		r.link.RLock()
		_, err = to.Write(buf[:n])
		r.link.RUnlock()
		if err != nil {
			return
		}
	}
}

// activate lets both regions write all keys.
func (r *regions) activate(t *testing.T) {
	r.eu.await(t, "OK", "REGIONS", "HOME", "*", "ALL")
	r.eu.await(t, "role active", "REGIONS")
	r.us.await(t, "role active", "REGIONS")
}

// catchUp waits until one region has all writes of another.
func catchUp(t *testing.T, from, to *cluster) {
	t.Helper()
	expect(t, to, "1", "REGIONS", "AWAIT", string(must(t, from, "REGIONS", "TOKEN").Str), "60000")
}

// conflict runs commands in eu and then in us, before either hears of the other's. It waits until
// they have merged, and returns the state that key had in us before that.
func (r *regions) conflict(t *testing.T, v *value, key string, earlier, later [][]string) (us state) {
	t.Helper()
	catchUp(t, r.eu, r.us)
	func() {
		r.link.Lock()
		defer r.link.Unlock()
		run(t, r.eu, earlier)
		time.Sleep(5 * time.Millisecond) // Timestamps count milliseconds.
		run(t, r.us, later)
		time.Sleep(5 * time.Millisecond) // A key with a time to live of 1 ms expires.
		us = v.stateAt(t, r.us, key)
	}()
	catchUp(t, r.eu, r.us)
	catchUp(t, r.us, r.eu)
	return us
}

func (r *regions) want(t *testing.T, v *value, key string, want state, what string) {
	t.Helper()
	v.want(t, r.eu, key, want, what+", in eu")
	v.want(t, r.us, key, want, what+", in us")
}

// checkSecondaryRegion replicates values as a copy of their slot, as commands, and as whole keys.
func checkSecondaryRegion(t *testing.T, vs values) {
	r := startRegions(t, vs)
	must(t, r.us, "READONLY")
	vs.each(t, func(t *testing.T, v *value) {
		v.want(t, r.us, v.key, v.after[1], "the value from before the region joined")
		run(t, r.eu, v.changes(v.key, 2))
		catchUp(t, r.eu, r.us)
		v.want(t, r.us, v.key, v.after[2], "the value after a change")

		renamed := v.key + "/renamed"
		must(t, r.eu, "RENAME", v.key, renamed)
		run(t, r.eu, v.commands("random", renamed, 0))
		catchUp(t, r.eu, r.us)
		v.want(t, r.us, renamed, v.stateAt(t, r.eu, renamed), "the value that was renamed to another slot")
	})
}

// checkActiveActive lets both regions write, starting with values from before they did.
func checkActiveActive(t *testing.T, vs values) {
	r := startRegions(t, vs)
	r.activate(t)
	vs.each(t, func(t *testing.T, v *value) {
		if v.typ.Merges {
			checkMerges(t, r, v)
		} else {
			checkRefusal(t, r, v)
		}

		// A key that has expired in one region returns if the other has renewed it meanwhile.
		want := v.stateAt(t, r.eu, v.key)
		must(t, r.eu, "EXPIRE", v.key, "1000")
		r.conflict(t, v, v.key, [][]string{{"PERSIST", v.key}}, [][]string{{"PEXPIRE", v.key, "1"}})
		r.want(t, v, v.key, want, "the value after PEXPIRE and a concurrent PERSIST")

		must(t, r.us, "DEL", v.key)
		catchUp(t, r.us, r.eu)
		expect(t, r.eu, "0", "EXISTS", v.key)
	})
}

func checkMerges(t *testing.T, r *regions, v *value) {
	key, del := v.key, [][]string{{"DEL", v.key}}
	r.conflict(t, v, key, v.changes(key, 3), v.changes(key, 2))
	r.want(t, v, key, v.after[2], "the later of two concurrent changes")
	lost := must(t, r.eu, "REGIONS", "CONFLICTS").Elems[3].Elems
	if !slices.ContainsFunc(lost, func(c wire.Reply) bool { return slices.Contains(c.Strings(), v.typeName) }) {
		t.Error("REGIONS CONFLICTS does not list the lost write with its type")
	}

	r.conflict(t, v, key, v.changes(key, 3), del)
	r.want(t, v, key, v.after[3], "a change with a concurrent DEL")

	restore, others := [][]string{{"RESTORE", key, "0", v.dump, "REPLACE"}}, v.otherTypes(t, key)
	if v.large {
		others = others[:1]
	}
	for _, create := range others {
		replace := slices.Concat(del, create)
		later := r.conflict(t, v, key, restore, replace)
		r.want(t, v, key, later, "a later "+later.typeName)
		r.conflict(t, v, key, replace, restore)
		r.want(t, v, key, v.after[0], "the value after an earlier "+later.typeName)
	}
	run(t, r.eu, v.changes(key, 1))
	catchUp(t, r.eu, r.us)
	r.want(t, v, key, v.after[1], "a change after the conflicts")
}

// checkRefusal checks that a type without Merges refuses writes, and that its values stay usable.
func checkRefusal(t *testing.T, r *regions, v *value) {
	const refusal = "cannot be written in an active-active database"
	other := v.key + "/other"
	for _, args := range slices.Concat(v.commands("create", other, 0), v.changes(v.key, 2), v.commands("random", v.key, 0)) {
		refused(t, r.eu, refusal, args...)
		refused(t, r.us, refusal, script(v.key, [][]string{args}, "counter")...)
	}
	refused(t, r.us, refusal, "RESTORE", other, "0", v.dump)
	expect(t, r.eu, "1", "COPY", v.key, other)
	catchUp(t, r.eu, r.us)
	r.want(t, v, other, v.after[1], "a copy of the value after refused writes")
}

// checkPrimaryRegions writes keys that have a primary region, in a database where all regions write
// the other keys.
func checkPrimaryRegions(t *testing.T, vs values) {
	r := startRegions(t, vs)
	r.eu.await(t, "OK", "REGIONS", "HOME", "*/*", "eu")
	r.activate(t)
	must(t, r.eu, "READONLY")
	must(t, r.us, "READONLY")
	vs.each(t, func(t *testing.T, v *value) {
		run(t, r.eu, v.changes(v.key, 2))
		catchUp(t, r.eu, r.us)
		r.want(t, v, v.key, v.after[2], "a value from before the pattern existed")
	})
	r.eu.await(t, "OK", "REGIONS", "HOME", "*/*", "us")
	vs.each(t, func(t *testing.T, v *value) {
		run(t, r.eu, v.changes(v.key, 3))
		catchUp(t, r.us, r.eu)
		r.want(t, v, v.key, v.after[3], "a change that was forwarded to the new primary region")

		key := v.key + "/new"
		run(t, r.us, slices.Concat(v.commands("create", key, 0), v.changes(key, 1), v.commands("random", key, 0)))
		catchUp(t, r.us, r.eu)
		r.want(t, v, key, v.stateAt(t, r.us, key), "a new value")
	})
}
