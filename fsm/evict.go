package fsm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Eviction is decided by the leader, who alone knows which keys are read, and
// goes through the log as the names of the keys. In the log it is a DEL behind
// a line "#evict", so that it means the same to Redis and shows replicas what
// event to announce.

var evictCommand = &Command{Write: onWrite(evicted), Spec: command.Spec{Name: "#EVICTED", Arity: -2}}

// evictLine marks a DEL of the log as an eviction.
const evictLine = "#evict"

// evicted implements the DEL behind #evict. A key that is gone meanwhile, by its
// expiry, is no matter.
func evicted(c *frame) {
	for _, key := range c.Args[1:] {
		if c.Rules().Has(rules.OwnerExpires) && !c.m.serves(int(hashslot.Of(key))) {
			continue
		}
		if !(Region{c.m}).evicts(c.DB, key) || exempt(c.m, c.DB, key) {
			continue
		}
		if c.m.Captures().removing('e', c.DB, key); c.Remove(key) {
			c.m.Stats.Evicted.Add(1)
			c.Changed('e', "evicted", key)
			c.Propagate(wordDel, key)
			c.m.endStep()
		}
	}
}

// denyAbove returns the step that has commands refused in the rest of its entry
// that may need memory while more than limit bytes are used. The leader puts it
// into an entry when nothing is left to evict.
func denyAbove(limit int64) Op {
	return Op{Cmd: writeNamed("#MAXMEMORY"), Slot: -1,
		Args: [][]byte{[]byte("#maxmemory"), strconv.AppendInt(nil, limit, 10)}}
}

// DenyMemory returns the step that has all commands refused in the rest of its entry that may need memory: the process
// has none left. See allocation.go.
func DenyMemory() Op { return denyAbove(noMemory) }

// LimitGrowth returns the operation that refuses those commands once the rest of its entry has added
// room bytes. It assumes that indexes grow in proportion to the keys.
func (m *Machine) LimitGrowth(room int64) Op {
	keys := StartupMemory + m.ks.Used()
	return denyAbove(keys + int64(float64(room)*float64(keys)/float64(m.Used())))
}

// maxmemory implements #maxmemory bytes.
func maxmemory(c *frame) {
	if n, err := strconv.ParseInt(string(c.Args[1]), 10, 64); err == nil {
		c.m.deny = n
	}
}

// Growth estimates by how many bytes a step lets the data grow, as far as its
// arguments show.
func (o *Op) Growth() (bytes int64) {
	if o.Cmd != nil && o.Cmd.Write != nil && (o.Cmd.Flags.Has(command.DenyOOM) || Wraps(o.Cmd)) {
		bytes = keyspace.NewKeyCost
		for _, a := range o.Args[1:] {
			bytes += int64(len(a))
		}
	}
	for i := range o.Tx {
		bytes += o.Tx[i].Growth()
	}
	return bytes
}

// CanEvict reports whether there is a key that the policy may evict.
func (m *Machine) CanEvict(l *MemoryLimit) bool { return m.Candidates(l.Policy) > 0 }

// Evictable estimates the bytes of the keys that the policy may evict, with their share of the indexes.
func (m *Machine) Evictable(l *MemoryLimit) int64 {
	candidates := int64(m.Candidates(l.Policy))
	if candidates == 0 {
		return 0
	}
	bytes, keys := m.ks.Used(), m.ks.Len()
	if l.Policy.volatile() {
		bytes, keys = m.ks.VolatileUsed(), m.ks.Volatile()
	}
	return candidates * (bytes/int64(keys) + m.indexes.MemUsage()/int64(m.ks.Len()) + 1)
}

// Candidates returns the number of keys that a policy may evict.
func (m *Machine) Candidates(p Policy) int {
	switch {
	case p == NoEviction:
		return 0
	case p.volatile():
		return max(m.ks.Volatile()-m.Leases().protected(p), 0)
	}
	return max(m.ks.Len()-m.KeyLoans.there-m.Leases().protected(p)-len(m.captures.streams), 0)
}

// Evictor chooses the keys to evict. It approximates a policy as Redis 7.0 does:
// it looks at a few random keys and keeps the best of all it has seen in a
// small pool. It belongs to the one who makes a group's entries.
type Evictor struct {
	pool   []candidate // the best last
	policy Policy      // by which the pool is scored
	rand   Rand
	ceiling
}

// candidate is a key, worth the more the higher its score is.
type candidate struct {
	db    int
	key   string
	score uint64
}

// poolSize is the number of candidates that are remembered, as in Redis.
const poolSize = 16

// NewEvictor returns an evictor that draws from seed.
func NewEvictor(seed uint64) *Evictor { return &Evictor{rand: *NewRand(seed)} }

// Eviction is what has to happen before an entry's commands.
type Eviction struct {
	// Ops go in front of the entry's commands.
	Ops []Op
	// Keys is how many keys they evict.
	Keys int
	// Short says that there is more to evict, in further entries, before there
	// is room.
	Short bool
	// Left says that other groups have better keys to evict for the rest.
	Left bool
	// Gradual means that the usage is far above the limit, but falling. Ops make up for what writes
	// add, and commands need not wait for the rest.
	Gradual bool
}

// Evict returns what makes room for growth bytes: nothing if there is room. It
// changes nothing itself, and is meant for the entry that comes next. l is the machine's Limit for that growth,
// now the time in Unix ms.
func (v *Evictor) Evict(m *Machine, l *MemoryLimit, growth, now int64) (e Eviction) {
	if l.Max == 0 {
		return e
	}
	need := m.Used() + growth - l.Max
	if need <= 0 {
		v.lower(l.Max, l.Max)
		return e
	}
	v.bytes = cmp.Or(v.bytes, m.Used())
	most := l.KeysPerEntry()
	e, freed := v.choose(m, l, need, now, func(keys int, freed int64) bool {
		perEntry, rest := freed/int64(keys)*int64(most), need-freed
		return keys > most/4 && l.Max+rest < v.bytes-perEntry/4 && rest > EvictRounds*perEntry
	})
	need -= freed
	v.lower(l.Max+need, l.Max)
	e.Left = e.Left || l.Others > 0
	if !e.Short && need > 0 && !l.Elsewhere {
		// Replicas compare only their keys with the limit, because their indexes may differ.
		e.Ops = append(e.Ops, denyAbove(min(l.Max, max(l.Max-m.indexes.MemUsage(), noMemory+1))))
	}
	return e
}

// Free returns evictions for the next entry that free up to about the given bytes, and how many they
// free. It ignores l.Max.
func (v *Evictor) Free(m *Machine, l *MemoryLimit, bytes, now int64) (ops []Op, freed int64) {
	e, freed := v.choose(m, l, bytes, now, func(int, int64) bool { return false })
	return e.Ops, freed
}

// KeysPerEntry returns how many keys one entry may evict. In Redis, the tenacity limits the time instead.
func (l *MemoryLimit) KeysPerEntry() int { return 1 + 100*l.Tenacity }

// mostMisses is how many more keys than it has chosen an entry may find below MemoryLimit.Least.
const mostMisses = 64

// choose picks keys until they cover need, the entry is full, or gradual returns true.
func (v *Evictor) choose(m *Machine, l *MemoryLimit, need, now int64, gradual func(keys int, freed int64) bool) (e Eviction, freed int64) {
	candidates, misses, indexes := m.Candidates(l.Policy), 0, m.indexes.Savings()
	chosen := map[*keyspace.Entry]struct{}{}
	byDB := make([][][]byte, m.ks.Databases())
	for freed < need && len(chosen) < min(candidates, l.KeysPerEntry()) && !e.Gradual && !e.Left {
		db, k := v.next(m, l, now, chosen)
		if k == nil {
			if m.Transfer.strangers.Load() || m.leases.inUse() {
				candidates = len(chosen) // the others may all be migrating, or attached to leases
			}
			break
		}
		if l.Least > 0 && l.score(k, accessAt(now, l), now) < l.Least {
			misses++
			e.Left = misses > mostMisses+len(chosen)
			continue
		}
		chosen[k] = struct{}{}
		byDB[db] = append(byDB[db], []byte(k.Key()))
		freed += k.Cost() + indexes.Add(db, k.Key())
		e.Gradual = gradual(len(chosen), freed)
	}
	for db, keys := range byDB {
		if len(keys) > 0 {
			e.Ops = append(e.Ops, Op{Cmd: evictCommand, DB: db, Slot: -1, Args: append([][]byte{[]byte("DEL")}, keys...)})
		}
	}
	e.Keys = len(chosen)
	e.Short = freed < need && e.Keys < candidates && !e.Left
	return e, freed
}

// next returns the best key that isn't chosen yet, or nil if luck has found none.
func (v *Evictor) next(m *Machine, l *MemoryLimit, now int64, chosen map[*keyspace.Entry]struct{}) (int, *keyspace.Entry) {
	if l.Policy == AllKeysRandom || l.Policy == VolatileRandom {
		return v.draw(m, l, chosen)
	}
	if v.policy != l.Policy {
		v.pool, v.policy = nil, l.Policy
	}
	at := accessAt(now, l)
	for range max(l.Samples, 1) {
		if db, k := v.draw(m, l, chosen); k != nil {
			v.add(candidate{db, strings.Clone(k.Key()), l.score(k, at, now)})
		}
	}
	for len(v.pool) > 0 {
		best := v.pool[len(v.pool)-1]
		v.pool = v.pool[:len(v.pool)-1]
		k := m.ks.DB(best.db).Find(hashslot.Of([]byte(best.key)), []byte(best.key))
		if k == nil || l.Policy.volatile() && k.ExpireAt() == 0 || !evictable(m, best.db, k) {
			continue
		}
		if _, twice := chosen[k]; twice {
			continue
		}
		if score := l.score(k, at, now); score < best.score { // accessed since it was drawn
			best.score = score
			v.add(best)
			continue
		}
		return best.db, k
	}
	return 0, nil
}

// An EvictionSample describes a key that may be evicted.
type EvictionSample struct {
	Score uint64 `json:"s"` // The policy evicts high scores first.
	Bytes int64  `json:"b"` // Its size, with an average share of the indexes.
}

// Sample describes up to n random evictable keys.
func (v *Evictor) Sample(m *Machine, l *MemoryLimit, now int64, n int) (samples []EvictionSample) {
	const mostSkipped = 4096 // If nearly all keys are leases, each draw skips many.
	affordable := 1 + mostSkipped*int64(m.Candidates(l.Policy))/int64(1+m.Leases().protected(l.Policy))
	for range min(int64(n), affordable) {
		if _, k := v.draw(m, l, nil); k != nil {
			bytes := k.Cost() + m.indexes.MemUsage()/int64(m.ks.Len())
			samples = append(samples, EvictionSample{l.score(k, accessAt(now, l), now), bytes})
		}
	}
	return samples
}

// typicalOf is the number of keys whose median Typical returns.
const typicalOf = 63

// Typical returns the median of a Sample, or 0 if there is no evictable key.
func (v *Evictor) Typical(m *Machine, l *MemoryLimit, now int64) uint64 {
	var scores []uint64
	for _, s := range v.Sample(m, l, now, typicalOf) {
		scores = append(scores, s.Score)
	}
	if len(scores) == 0 {
		return 0
	}
	slices.Sort(scores)
	return scores[len(scores)/2]
}

// Ages reports whether the scores of keys grow by one each second.
func (p Policy) Ages() bool { return p == AllKeysLRU || p == VolatileLRU }

// drawTries is how many keys are drawn at random before the next one in order
// that isn't chosen yet is taken.
const drawTries = 8

// draw returns a random key that the policy may evict and that isn't chosen.
func (v *Evictor) draw(m *Machine, l *MemoryLimit, chosen map[*keyspace.Entry]struct{}) (int, *keyspace.Entry) {
	if m.Candidates(l.Policy) == 0 {
		return 0, nil
	}
	n, at := m.ks.Len(), m.anyKey
	if l.Policy.volatile() {
		n, at = m.ks.VolatileAll(), m.ks.VolatileAt
	}
	for range drawTries {
		db, k := at(v.rand.IntN(n))
		if _, twice := chosen[k]; !twice && evictable(m, db, k) {
			return db, k
		}
	}
	aside := m.ks.VolatileAll() - m.ks.Volatile()
	tries := 2*(len(chosen)+m.KeyLoans.there) + aside + m.Leases().protected(l.Policy) + len(m.captures.streams) + 1
	if m.Transfer.strangers.Load() {
		tries += migratingTries
	}
	for i, from := 0, v.rand.IntN(n); i < min(n, tries); i++ {
		db, k := at((from + i) % n)
		if _, twice := chosen[k]; !twice && evictable(m, db, k) {
			return db, k
		}
	}
	return 0, nil
}

// migratingTries is how many more keys draw looks at while the shard holds keys that it does not serve.
const migratingTries = 1024

// evictable reports whether a key may be evicted. A key of a migrating slot may only be evicted by
// the shard that serves it.
func evictable(m *Machine, db int, k *keyspace.Entry) bool {
	return db != keyspace.Aside && !m.KeyLoans.lentEntry(db, k.Key()) && m.Transfer.shows(k) &&
		!exempt(m, db, []byte(k.Key()))
}

// exempt reports whether a key is a lease, an attached key or the stream of a capture.
func exempt(m *Machine, db int, key []byte) bool {
	return m.Leases().protects(db, key) || m.Captures().StreamAt(db, key) != nil
}

// anyKey returns the i-th key of all databases.
func (m *Machine) anyKey(i int) (int, *keyspace.Entry) {
	db := 0
	for ; i >= m.ks.DB(db).Len(); db++ {
		i -= m.ks.DB(db).Len()
	}
	return db, m.ks.DB(db).ByRank(i)
}

// add puts a candidate into the pool if it is good enough or there is room.
func (v *Evictor) add(c candidate) {
	for i := range v.pool {
		if v.pool[i].db == c.db && v.pool[i].key == c.key {
			v.pool = slices.Delete(v.pool, i, i+1)
			break
		}
	}
	i := len(v.pool)
	for i > 0 && v.pool[i-1].score > c.score {
		i--
	}
	v.pool = slices.Insert(v.pool, i, c)
	if len(v.pool) > poolSize {
		v.pool = slices.Delete(v.pool, 0, 1)
	}
}

// score returns how well a key suits a policy: the longest idle, the most seldom
// used, the first to expire.
func (l *MemoryLimit) score(k *keyspace.Entry, at call.Access, now int64) uint64 {
	switch {
	case l.Policy == AllKeysRandom || l.Policy == VolatileRandom:
		return 0
	case l.Policy == VolatileTTL:
		return ^uint64(0) - uint64(max(k.ExpireAt(), 0))
	case l.Policy.lfu():
		return uint64(255 - at.Frequency(k.Access()))
	}
	return uint64(at.Idle(k.Access()))
}
