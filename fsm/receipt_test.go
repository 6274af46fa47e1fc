package fsm

import (
	"bytes"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// sendTo returns a batch as the primary has it after sender has forwarded it, and the sender's receipt.
// It returns u and nil for a batch that nodes do not forward.
func sendTo(sender *Machine, u *Unit, number uint64, watch *Watch) (*Unit, *Receipt) {
	request := AppendForward(nil, u, func(*Watch) (uint64, bool) { return 1, true })
	decode := func(held *Watch) *Unit {
		got, err := ParseForward(bytes.Clone(request), MostDatabases, func(uint64) *Watch { return held }, &Notification{})
		if err != nil {
			return nil
		}
		for i := range got.Ops {
			got.Ops[i].Slot = u.Ops[i].Slot
		}
		return got
	}
	got := decode(watch)
	if got == nil {
		return u, nil
	}
	got.SetTicket(BatchTicket{Number: number, Term: 1})
	return got, sender.Receipts().Expect(number, u.Reply.Proto, func() *Unit { return decode(nil) })
}

func (x *trio) forward(u *Unit, i int) (*Unit, *Receipt) {
	if len(u.Ops) == 0 {
		return u, nil
	}
	return sendTo(x.follower, u, x.index<<8|uint64(i), u.Ops[0].Watch)
}

// compareReceipt requires that the follower has computed the leader's replies to u. r may be nil.
func (x *trio) compareReceipt(u *Unit, r *Receipt) {
	x.t.Helper()
	if r == nil {
		return
	}
	defer r.Close()
	got, known := r.Answer()
	if !known || got == nil || len(got.Attempted()) != len(u.Ops) {
		x.t.Fatalf("the receipt has %+v, known: %v, after %q", got, known, x.last)
	}
	replies := repliesOf(got, 0)
	for i, want := range u.Replies(0) {
		op := &u.Ops[i]
		// The sender does not know the watch of a transaction that only reads, and aborts it.
		if op.Watch != nil && !op.Writes() || anyCommand(u.Ops[i:i+1], readsReplica) {
			continue
		}
		if !bytes.Equal(replies[i], want) || got.Ops[i].Result.Status != op.Result.Status {
			x.t.Fatalf("%q %d: the leader replies %q, and the receipt has %q, after %q", op.Args, len(op.Tx), want, replies[i], x.last)
		}
	}
}

// readsReplica reports whether a read may have a different reply on each replica.
func readsReplica(c *Command, _ [][]byte) bool {
	return c.Write == nil && slices.ContainsFunc([]string{"OBJECT", "MEMORY", "DEBUG"}, func(name string) bool {
		return strings.HasPrefix(nameOf(c), name)
	})
}

// TestReceiptsAgree is TestReplicasAgree with a follower that computes the replies of all batches.
func TestReceiptsAgree(t *testing.T) {
	for range 12 {
		x := newTrio(t, seeds.New(t), nil)
		x.forwards = true
		x.round()
	}
}

// logPair is a primary and the sender of its batches.
type logPair struct {
	t               *testing.T
	primary, sender *Machine
	index           uint64
}

func newLogPair(t *testing.T) *logPair {
	return &logPair{t: t, primary: New(Options{Databases: 1}), sender: New(Options{Databases: 1})}
}

// send forwards commands. The last one may block if waits is set.
func (p *logPair) send(waits bool, lines ...string) (*Unit, *Receipt) {
	u := &Unit{Reply: &resp.Writer{Proto: 2}}
	for _, line := range lines {
		u.Ops = append(u.Ops, step(p.t, 0, strings.Fields(line)...))
	}
	if waits {
		u.Waiter = &Waiter{}
	}
	return sendTo(p.sender, u, 7, nil)
}

// commit applies an entry that was built for term 1, and stored in the given term.
func (p *logPair) commit(term uint64, units ...*Unit) {
	p.index++
	entry := AppendHeader(nil, Header{Rules: rules.Newest, Time: 1000, Seed: p.index, Term: 1})
	for _, u := range units {
		entry, _ = AppendUnit(entry, u, 0, 1000, p.index-1)
	}
	if entry = Effective(entry, term); term != 1 {
		units = nil
	}
	for m, units := range map[*Machine][]*Unit{p.primary: units, p.sender: nil} {
		if err := m.Apply(p.index, entry, units); err != nil {
			p.t.Fatal(err)
		}
	}
}

func (p *logPair) run(line string) {
	p.commit(1, &Unit{Ops: []Op{step(p.t, 0, strings.Fields(line)...)}, Reply: &resp.Writer{Proto: 2}})
}

// expect checks the answer of a receipt, and returns its batch.
func (p *logPair) expect(r *Receipt, reached int, replies string) *Unit {
	p.t.Helper()
	u, known := r.Answer()
	if !known || (u == nil) != (reached == 0) || u != nil && (len(u.Attempted()) != reached || string(u.Reply.Buf) != replies) {
		p.t.Fatalf("the receipt has %+v, known: %v; want %d operations with %q", u, known, reached, replies)
	}
	return u
}

func TestReceipts(t *testing.T) {
	for name, test := range map[string]func(*logPair){
		"each entry of a batch is decided separately": func(p *logPair) {
			u, r := p.send(false, "INCR n", "GET n", "INCR n", "GET n", "INCR n")
			p.commit(1, u.Section(0, 1))
			p.run("SET n 10")
			p.commit(1, u.Section(1, 4))
			p.commit(2, u.Section(4, 5))
			p.expect(r, 4, ":1\r\n$2\r\n10\r\n:11\r\n$2\r\n11\r\n")
		},
		"an entry has no effect in another term": func(p *logPair) {
			u, r := p.send(false, "INCR n")
			p.commit(2, u)
			if p.expect(r, 0, ""); p.primary.Keyspace().DB(0).Len()+p.sender.Keyspace().DB(0).Len() > 0 {
				p.t.Error("the write has taken effect")
			}
		},
		"the primary declines an operation": func(p *logPair) {
			u, r := p.send(false, "INCR n", "INCR n", "INCR n")
			u.Unaffordable(1)
			p.commit(1, u)
			p.expect(r, 3, ":1\r\n-"+errNoMemory+"\r\n:2\r\n")
		},
		"a blocked read keeps its position": func(p *logPair) {
			u, r := p.send(true, "XADD s 5-1 f v", "XREAD BLOCK 9 STREAMS s $")
			p.commit(1, u)
			p.run("XADD s 6-1 f v")
			p.commit(1, append(p.primary.Waiting.Claim(1000, 1), &Unit{Ops: []Op{step(p.t, 0, "INCR", "n")}, Reply: &resp.Writer{}})...)
			w := p.expect(r, 2, "$3\r\n5-1\r\n").Waiter
			if args := w.Args(); !w.Ended() || w.Timeout() != 9 || string(args[len(args)-1]) != "5-1" || p.sender.Waiting.Waiters().Len() > 0 {
				p.t.Errorf("the wait is %+v", w)
			}
		},
		"a blocked read of the last entry skips none": func(p *logPair) {
			p.run("XADD s 5-1 f v")
			p.run("XDEL s 5-1")
			u, r := p.send(true, "INCR n", "XREAD BLOCK 9 STREAMS s missing + +")
			p.commit(1, u)
			args := p.expect(r, 2, ":1\r\n").Waiter.Args()
			if ids := bytes.Join(args[len(args)-2:], []byte(" ")); string(ids) != "5-1 0-0" {
				p.t.Errorf("the wait continues at %s", ids)
			}
		},
		"a blocked write is served later": func(p *logPair) {
			u, r := p.send(true, "INCR n", "BLPOP a b 0")
			p.commit(1, u)
			p.run("RPUSH b job")
			p.commit(1, p.primary.Waiting.Claim(1000, 1)...)
			if p.expect(r, 2, ":1\r\n*2\r\n$1\r\nb\r\n$3\r\njob\r\n").Waiter != nil {
				p.t.Error("the command still waits")
			}
		},
		"a command has blocked without an entry": func(p *logPair) {
			u, r := p.send(true, "BLPOP a 0")
			if !p.primary.Waiting.Park(u, 1000) {
				p.t.Fatal("it does not block")
			}
			r.Release()
			p.run("RPUSH a job")
			claimed := p.primary.Waiting.Claim(1000, 1)
			p.run("DEL a")
			p.commit(1, claimed...)
			if reply, _, known := r.Served(); reply != nil || !known {
				p.t.Fatalf("it has found %q, known: %v", reply, known)
			}
			p.primary.Waiting.Waiters().Deliver(claimed[0], nil, false)
			p.run("RPUSH a other")
			p.commit(1, p.primary.Waiting.Claim(1000, 1)...)
			if reply, index, _ := r.Served(); string(reply) != "*2\r\n$1\r\na\r\n$5\r\nother\r\n" || index != p.index {
				p.t.Errorf("it was served with %q by entry %d", reply, index)
			}
		},
		"a snapshot replaces entries": func(p *logPair) {
			_, r := p.send(false, "INCR n")
			New(Options{Databases: 1}).TakeOver(p.sender)
			if _, known := r.Answer(); known {
				p.t.Error("the outcome counts as known")
			}
		},
		"the entry differs from the batch": func(p *logPair) {
			u, r := p.send(false, "INCR n")
			u.Ops[0] = Op{Tx: []Op{u.Ops[0]}, Slot: -1}
			p.commit(1, u)
			if _, known := r.Answer(); known || p.sender.Chain() != p.primary.Chain() {
				p.t.Errorf("known: %v; the digests are %x and %x", known, p.sender.Chain(), p.primary.Chain())
			}
		},
		"reads have no side effects": func(p *logPair) {
			var events []string
			p.sender.Events = func(_ byte, event string, _ int, _ []byte) { events = append(events, event) }
			u, r := p.send(false, "GET n", "SET n 1")
			p.commit(1, u)
			if p.expect(r, 2, "$-1\r\n+OK\r\n"); slices.Contains(events, "keymiss") || !slices.Contains(events, "set") || p.sender.Stats.Misses.Load() > 0 {
				p.t.Errorf("the sender has the events %q and %d misses", events, p.sender.Stats.Misses.Load())
			}
		},
	} {
		t.Run(name, func(t *testing.T) { test(newLogPair(t)) })
	}
}

// TestReceiptStopsScript has the sender apply a batch whose read-only script was killed at the primary.
// The script must neither make the sender busy nor outlive the primary's answer.
func TestReceiptStopsScript(t *testing.T) {
	running, started := &Running{}, make(chan struct{})
	sender := New(Options{Databases: 1, Running: running})
	u := &Unit{Reply: &resp.Writer{Proto: 2}, Ops: []Op{step(t, 0, "SET", "k", "v"), step(t, 0, "EVAL_RO", "while true do end", "0")}}
	u, r := sendTo(sender, u, 7, nil)
	r.unit().Ops[1].Before = func() { close(started) }
	entry, _ := AppendUnit(AppendHeader(nil, Header{Rules: rules.Newest, Time: 1000}), u, 0, 1000, 0)
	applied := make(chan error)
	go func() { applied <- sender.Apply(1, entry, nil) }()
	<-started
	for range 1000 {
		if runtime.Gosched(); running.Any() {
			t.Fatal("the script counts as running")
		}
	}
	r.Close()
	if err := <-applied; err != nil {
		t.Fatal(err)
	}
	if got, _ := r.Answer(); !bytes.Contains(got.Reply.Buf, []byte("killed")) {
		t.Errorf("the replies are %q", got.Reply.Buf)
	}
}

// TestReceiptOfLargeScript has the sender apply a read-only script that needs a turn for its memory. The
// receipt must not report an error that the primary has not given.
func TestReceiptOfLargeScript(t *testing.T) {
	sender := New(Options{Databases: 1, Running: &Running{}})
	sender.scriptRoom = func() int64 { return 1 << 20 }
	u := &Unit{Reply: &resp.Writer{Proto: 2}, Ops: []Op{step(t, 0, "SET", "k", "v"), step(t, 0, "EVAL_RO", "return #string.rep('x', 4e6)", "0")}}
	u, r := sendTo(sender, u, 7, nil)
	entry, _ := AppendUnit(AppendHeader(nil, Header{Rules: rules.Newest, Time: 1000}), u, 0, 1000, 0)
	if err := sender.Apply(1, entry, nil); err != nil {
		t.Fatal(err)
	}
	if got, known := r.Answer(); known && string(got.Reply.Buf) != "+OK\r\n:4000000\r\n" {
		t.Errorf("the replies are %q", got.Reply.Buf)
	}
}
