package explore

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"
)

// NewRecoveries returns a plan in which replicas fall behind, while the files that they need for
// catching up get damaged. It ends with a restart of all nodes on slow disks. The plans of NewPlan
// rarely make a node read the damaged part of a file.
func NewRecoveries(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 5))
	p := NewPlan(seed)
	for !redundant(p.Topology) || p.Secondary > 0 {
		p = NewPlan(r.Uint64())
	}
	p.Seed, p.Rounds, p.Faults, p.Outages = seed, 1, nil, nil
	p.Distant = len(p.Knobs) == 0 && r.IntN(2) == 0 // See NewPlan for the knobs.
	for at := between(r, 0, 2*time.Second); at < faultPeriod; at += between(r, time.Second, 4*time.Second) {
		lag := drawFault(r, []string{"crash", "crash", "restart", "isolation", "low bandwidth", "slow disk", coldStart})
		lag.Target, lag.At, lag.For = anyNode, at, between(r, 2*time.Second, 8*time.Second)
		p.Faults = append(p.Faults, lag)
		for _, kinds := range [][]string{{"snapshot", "failover"}, {damagedOpenLog, damagedOpenLog, damagedSnapshot}} {
			f := drawFault(r, kinds)
			f.Target, f.At, f.For = aPrimary, at+between(r, lag.For/2, lag.For), time.Second/2
			p.Faults = append(p.Faults, f)
		}
		at += lag.For
	}
	p.Lasting = new(drawFault(r, []string{coldStart}))
	p.Features = p.deployment().Limit(p.Features)
	return p
}

const (
	coldStart       = "cold start"
	damagedOpenLog  = "damaged log of a running node"
	damagedSnapshot = "damaged snapshot"
)

// recoveryKinds are the kinds of fault that only NewRecoveries draws.
var recoveryKinds = []kind{
	{name: coldStart, run: strike.restartOnSlowDisks},
	{name: damagedOpenLog, run: func(s strike) { s.damageFile("log/*.log") }},
	{name: damagedSnapshot, run: func(s strike) { s.damageFile("group-*/snapshots/*/state.bin") }},
}

// restartOnSlowDisks kills all servers, which then start with 25 to 150 ms per flush.
func (s strike) restartOnSlowDisks() {
	machines := s.w.in(s.region)
	for _, m := range machines {
		m.kill()
	}
	s.delayDisks(time.Duration(25+s.size/8)*time.Millisecond, machines...)
}

// damageFile flips a bit in a file of a server, which may be running. All such faults of a run hit the
// same machine, so that the others keep an intact copy.
func (s strike) damageFile(pattern string) {
	s.w.loses.Store(true)
	s.w.badDisk.CompareAndSwap(nil, s.name)
	for _, m := range s.w.in(primaryRegion) {
		if m.name == s.w.badDisk.Load() {
			s.w.exclusively(func() { s.w.note("damaged %q", flipBit(m.dir, pattern, s.size)) })
		}
	}
}

// flipBit damages one of the files that match a pattern in a data directory, and returns its path, or
// "" if there is none. size, from 0 to 999, selects the file and the position.
func flipBit(dir, pattern string, size int) string {
	paths, err := filepath.Glob(filepath.Join(dir, "quorate-data", pattern))
	if must(err); len(paths) == 0 {
		return ""
	}
	path := paths[size%len(paths)]
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) { // The server has just removed it.
		return ""
	}
	must(err)
	defer f.Close()
	var content bytes.Buffer
	_, err = content.ReadFrom(f)
	if must(err); content.Len() == 0 {
		return ""
	}
	// The first half excludes the newest record of a log, whose damage looks like an unfinished write.
	at := len(bytes.TrimRight(content.Bytes(), "\x00")) / 2 * size / 1000
	_, err = f.WriteAt([]byte{content.Bytes()[at] ^ 1}, int64(at))
	must(err)
	return path
}
