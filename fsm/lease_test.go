package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

const (
	okReply   = "+OK\r\n"
	leaseLost = "-" + errLeaseLost + "\r\n"
)

// leaseShard is a shard whose entries carry clock readings. It restarts from a snapshot after each.
type leaseShard struct {
	*lendingGroup
	origin  uint64
	reading int64
	tag     string // A hash tag that it serves at first.
}

func newLeaseShards(t *testing.T) (shards [3]*leaseShard) {
	for i, g := range newLendingGroups(t) {
		shards[i] = &leaseShard{lendingGroup: g, origin: 1, tag: "{" + g.key("t") + "}"}
	}
	return shards
}

// after applies an entry ms milliseconds after the previous one.
func (s *leaseShard) after(ms int64, ops ...Op) string {
	s.t.Helper()
	s.reading += ms
	defer s.restart()
	return s.run(lendingNow, append([]Op{LeaseClockReading(s.origin, s.reading)}, ops...)...)
}

// op parses a command, in which @ stands for the shard's hash tag.
func (s *leaseShard) op(format string, args ...any) Op {
	return opOf(strings.ReplaceAll(fmt.Sprintf(format, args...), "@", s.tag), 0)
}

func (s *leaseShard) expect(want, format string, args ...any) {
	s.t.Helper()
	if got := s.after(0, s.op(format, args...)); got != want {
		s.t.Fatalf("%s: got %q, want %q", fmt.Sprintf(format, args...), got, want)
	}
}

// acquire takes the lease @l for 1,000 ms, attaches @k, and returns the token.
func (s *leaseShard) acquire() string {
	s.t.Helper()
	token := strings.Trim(s.after(0, s.op("LEASE ACQUIRE @l me 1000")), ":\r\n")
	s.expect(okReply, "FENCE @l %s ATTACH SET @k v", token)
	return token
}

// expiresIn checks that the lease and its key last exactly ms more milliseconds.
func (s *leaseShard) expiresIn(ms int64) {
	s.t.Helper()
	s.after(ms)
	s.expect(":2\r\n", "EXISTS @l @k")
	s.after(1)
	s.expect(":0\r\n", "EXISTS @l @k")
}

// lock locks the keys of ops for a transaction. finish runs it on coordinator and writes it back.
func (s *leaseShard) lock(coordinator *leaseShard, ops ...Op) (finish func() string) {
	tx, keys := txOf(int(s.lead.Index())), []NeededKey{}
	for _, k := range (&Op{Tx: ops}).NeededKeys(16) {
		if s.slots().Has(hashslot.Of(k.Key)) {
			keys = append(keys, k)
		}
	}
	s.after(0, Lend(&tx, keys, nil))
	loan, _ := s.lead.KeyLoans.Loan(tx.ID, keys)
	loan.Group = s.id
	return func() string {
		reply := coordinator.across(lendingNow, tx, []Loan{loan}, TxRan, ops...)
		if coordinator.lead.leases.inUse() {
			s.t.Error("the coordinating shard has kept a mark")
		}
		number, changed := coordinator.lead.KeyLoans.Owed(tx.ID, s.id)
		s.after(0, TakeBack(tx.ID, number, changed))
		return reply
	}
}

func TestLeaseClock(t *testing.T) {
	s := newLeaseShards(t)[0]
	token := s.acquire()
	s.after(900)
	s.expect(okReply, "LEASE RENEW @l %s", token)
	s.after(300)
	s.origin = 2 // Another primary, whose clock is far ahead.
	s.after(1e6)
	s.run(lendingNow) // An entry without a reading.
	s.after(1e6)
	s.expiresIn(700)
	s.expect(leaseLost, "LEASE RENEW @l %s", token)
	s.acquire()
	s.expect(leaseLost, "FENCE @l %s SET @k late", token)
}

func TestLeaseInCrossShardTransactions(t *testing.T) {
	shards := newLeaseShards(t)
	s, far := shards[0], shards[2]

	token := s.acquire()
	finish := s.lock(far, s.op("FENCE @l %s INCR %s", token, far.tag), s.op("LEASE INFO @l"))
	s.after(5000)
	s.expect(":1\r\n", "EXISTS @l") // The fence postpones the expiry until it is unlocked.
	if reply := finish(); !strings.HasPrefix(reply, "*2\r\n:1\r\n") || !strings.HasSuffix(reply, "left\r\n:1000\r\n$8\r\nattached\r\n:1\r\n") {
		t.Errorf("FENCE and LEASE INFO: %q", reply)
	}
	s.expect(":0\r\n", "EXISTS @l @k")

	s.acquire()
	finish = s.lock(far, s.op("SETNX @l x"))
	s.after(5000) // The holder cannot renew, so this counts as an outage.
	finish()
	s.expiresIn(800)

	token = s.acquire()
	if reply := s.lock(far, s.op("SET @l x"), s.op("FENCE @l %s INCR %s", token, far.tag))(); !strings.HasSuffix(reply, leaseLost) {
		t.Errorf("FENCE after a change to its lease: %q", reply)
	}
	s.expect(":1\r\n", "DEL @l @k")

	token = s.acquire()
	s.expect(okReply, "FENCE @l %s ATTACH MSET @new 1 @changed 1", token)
	finish = s.lock(far, s.op("GET @k"), s.op("INCR @changed"), s.op("DEL @new"), s.op("SET @new 2"))
	s.expect(":1\r\n", "LEASE RELEASE @l %s", token)
	if s.lead.KeyLoans.LentTo(0, []byte(s.tag+"k"), false) == 0 {
		t.Error("a locked key is readable after its lease has ended")
	}
	finish()
	s.expect("*3\r\n$-1\r\n$-1\r\n$1\r\n2\r\n", "MGET @k @changed @new")
}

func TestLeaseMigrates(t *testing.T) {
	shards := newLeaseShards(t)
	from, to := shards[0], shards[1]
	token := from.acquire()
	var slots SlotSet
	slot := hashslot.Of([]byte(from.tag))
	slots.Add(slot, slot)
	to.after(0, Take("t", &slots)...)
	out := from.lead.Transfer.BeginOutgoing(&slots)
	for piece, more := uint64(1), true; more; piece++ {
		var keys []byte
		keys, _, more, _ = out.Next(nil, 1)
		ops, err := Incoming(keys)
		if err != nil {
			t.Fatal(err)
		}
		to.after(5000, Into("t", piece, ops))
	}
	to.after(5000, Gain(&slots, 2)...)
	to.tag = from.tag
	to.after(400, Own(to.slots(), 3)[0], Gain(&slots, 3)[0]) // Serving the same slots restarts nothing.
	to.expiresIn(600)
	if to.lead.Transfer.Occupied(slot) || to.lead.Transfer.KeysIn(&slots) != 1 {
		t.Error("the last token must stay in its slot without occupying it")
	}
	if next := to.acquire(); next <= token {
		t.Errorf("token %s follows %s", next, token)
	}
}

func TestLeaseInSecondaryRegion(t *testing.T) {
	x := newTwoRegions(t)
	token := strings.Trim(x.home.doWords("LEASE ACQUIRE {a}l me 1000"), ":\r\n")
	x.home.want("FENCE {a}l "+token+" ATTACH SET {a}k v", okReply)
	x.takePieces(x.pieces()...)
	at := func(ms int64, want string, ops ...Op) {
		t.Helper()
		x.copy.apply(0, append([]Op{LeaseClockReading(1, ms)}, ops...)...)
		if got := x.copy.leader.ks.DB(0).Len(); fmt.Sprint(got) != want {
			t.Fatalf("at %d ms there are %d keys, want %s", ms, got, want)
		}
	}
	promoted := x.copy.leader.region.state.Standing
	promoted.Epoch, promoted.Writes = promoted.Epoch+1, true
	at(0, "2")
	at(5000, "2")
	at(6000, "2", Stand(promoted))
	at(7000, "2")
	at(7001, "0")
	if next := strings.Trim(x.copy.doWords("LEASE ACQUIRE {a}l me 1000"), ":\r\n"); next <= token {
		t.Errorf("token %s follows %s", next, token)
	}
}

func TestLeaseInActiveActiveRegions(t *testing.T) {
	w := newWriters(t, 2)
	assign := func(home int) {
		for i, p := range w.all {
			s, writer := p.leader.region.state.Standing, OtherRegion
			if i == home {
				writer = ThisRegion
			}
			s.Epoch, s.Homes = s.Epoch+1, &Homes{Patterns: []KeyHome{{"{a}own*", writer}}}
			p.apply(0, Stand(s))
		}
	}
	a, b := w.all[0], w.all[1]
	a.want("LEASE ACQUIRE {a}own 1 1000", "-"+errLeaseShared+"\r\n")
	assign(0)
	token := strings.Trim(a.doWords("LEASE ACQUIRE {a}own 1 1000"), ":\r\n")
	a.want("FENCE {a}own "+token+" ATTACH INCR {a}own:n", ":1\r\n")
	if reply := a.doWords("FENCE {a}own " + token + " ATTACH INCR {a}shared"); !strings.Contains(reply, "REGIONS HOME") {
		t.Errorf("attaching a key that all regions write: %q", reply)
	}
	w.sync(false)
	b.want("LEASE RENEW {a}own "+token, "-"+errOtherHome+"\r\n")
	assign(1)
	b.want("LEASE RENEW {a}own "+token, okReply)
	b.want("INCR {a}own", ":2\r\n")
	w.sync(false)
	a.want("EXISTS {a}own:n", ":0\r\n")
	a.want("LEASE INFO {a}own", "$-1\r\n")
	if next := strings.Trim(b.doWords("LEASE ACQUIRE {a}own2 me 1000"), ":\r\n"); next <= token {
		t.Errorf("token %s follows %s", next, token)
	}
}

func TestLeaseWhenMemoryIsFull(t *testing.T) {
	for _, policy := range []Policy{AllKeysLRU, AllKeysRandom, VolatileTTL} {
		s := newLeaseShards(t)[0]
		token := s.acquire()
		s.after(0, s.op("EXPIRE @k 100"), s.op("SET @other v EX 200"))
		e := NewEvictor(1).Evict(s.lead, &MemoryLimit{Max: 2, Policy: policy, Samples: 5, Tenacity: 10}, 0, lendingNow)
		got := s.after(0, append(e.Ops, s.op("EXISTS @l @k @other"), s.op("LEASE RENEW @l %s", token),
			s.op("FENCE @l %s SET @x 1", token), s.op("LEASE RELEASE @l %s", token))...)
		if want := ":2\r\n+OK\r\n-" + errOOM + "\r\n:1\r\n"; got != want {
			t.Errorf("%v: got %q, want %q", policy, got, want)
		}
	}
}

func TestAttachedKeysAreLimited(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.Newest
	fence := "FENCE {a}l " + strings.Trim(p.doWords("LEASE ACQUIRE {a}l me 1000"), ":\r\n") + " ATTACH MSET"
	var pairs strings.Builder
	for i := range maxAttached - 1 {
		fmt.Fprintf(&pairs, " {a}%d v", i)
	}
	p.want(fence+pairs.String(), okReply)
	if reply := p.doWords(fence + " {a}x v {a}y v"); !strings.Contains(reply, "at most 10000") {
		t.Errorf("one key too many: %q", reply)
	}
	p.want(fence+" {a}0 v {a}x v {a}x w", okReply)
	p.want("DEL {a}l", ":1\r\n")
	if keys, hidden := p.leader.ks.DB(0).Len(), p.leader.ks.DB(keyspace.Aside).Len(); keys != 0 || hidden != 1 {
		t.Errorf("%d keys and %d hidden keys remain, want only the last token", keys, hidden)
	}
}

// TestFileWhileStoredReplyIsLocked covers a save during the retry of a cross-shard ONCE.
func TestFileWhileStoredReplyIsLocked(t *testing.T) {
	shards := newLeaseShards(t)
	s := shards[0]
	once := s.op("ONCE id #2:60000:99999:0 INCR @n")
	s.after(0, once)
	s.lock(shards[2], once)
	if n := restore(t, fileOf(t, s.lead, File{})).ks.Len(); n != 1 {
		t.Errorf("the file has %d keys, want 1", n)
	}
}
