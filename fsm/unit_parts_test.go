package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/resp"
)

func repliesOf(u *Unit, mark int) (all [][]byte) {
	for _, reply := range u.Replies(mark) {
		all = append(all, reply)
	}
	return all
}

// fate is what a part has done with an operation.
type fate struct {
	reply  []byte
	status Status
	effect bool // It has written or blocked.
}

// randomBatch returns reads, writes and known replies. The last operation may block.
func randomBatch(r *rand.Rand) *Unit {
	u := &Unit{Reply: &resp.Writer{Proto: 2, Buf: []byte("+earlier\r\n")}}
	writes := r.IntN(2) == 0
	for i := range 1 + r.IntN(8) {
		switch n := r.IntN(5); {
		case n == 0:
			u.Ops = append(u.Ops, Op{Raw: fmt.Appendf(nil, "+first\r\n+second %d\r\n", i)})
		case n == 1 && writes:
			u.Ops = append(u.Ops, Op{Cmd: CommandOf("INCR")})
		default:
			u.Ops = append(u.Ops, Op{Cmd: CommandOf("GET")})
		}
	}
	if u.Ops[len(u.Ops)-1].Raw == nil && r.IntN(3) == 0 {
		u.Waiter = &Waiter{}
	}
	return u
}

// answerAtRandom answers a prefix of a part, and records the fate of each of its operations. The
// replies are not valid RESP, so that they cannot be found by parsing.
func answerAtRandom(r *rand.Rand, p *Unit, fates []fate) {
	reached := len(p.Ops)
	if r.IntN(3) == 0 {
		reached = 1 + r.IntN(reached)
	}
	for j, i := range p.indexes {
		op, from := &p.Ops[j], len(p.Reply.Buf)
		p.BeginReply(j)
		switch n := r.IntN(6); {
		case j >= reached:
			fates[i].status = NotReached
			continue
		case op.Raw != nil:
			p.Reply.Raw(op.Raw)
		case n == 0:
			Skip(p.Ops[j:j+1], p.Reply)
		case n == 1:
			p.Reply.Error(fmt.Sprint("ERR ", i))
		case p.waiterOf(j) != nil:
			p.Waiter = p.Waiter.Again()
			p.Waiter.Elsewhere(0, 0, func(End) {})
		default:
			p.Reply.Raw(fmt.Appendf(nil, "*9\r\n%d", i))
		}
		reply := bytes.Clone(p.Reply.Buf[from:])
		fates[i] = fate{reply, op.Result.Status, len(reply) == 0 || op.Writes() && op.Result.Status != Skipped}
	}
	p.EndAt(reached)
}

// forwarded returns the part as the client's node has it after another node has answered it.
func forwarded(t *testing.T, u, p *Unit) *Unit {
	t.Helper()
	received := u.Split(p.indexes)
	if !received.TakeResults(p.AppendResults(nil), p.Reply.Buf) {
		t.Fatal("the results are malformed")
	}
	received.Reply.Append(p.Reply)
	received.Waiter = p.Waiter
	received.EndAt(len(p.Attempted()))
	return received
}

// TestSplitAndJoin checks that, for any answers of the parts, each operation has its own reply or is
// marked as not reached, and that no operation with an effect is submitted again.
func TestSplitAndJoin(t *testing.T) {
	ended, skipped := 0, 0
	for seed := range uint64(5000) {
		r := rand.New(rand.NewPCG(seed, 0))
		u := randomBatch(r)
		byPart := make([][]int, 3)
		for i := range u.Ops {
			n := r.IntN(len(byPart))
			byPart[n] = append(byPart[n], i)
		}
		var parts []*Unit
		fates, mark := make([]fate, len(u.Ops)), len(u.Reply.Buf)
		for _, indexes := range slices.DeleteFunc(byPart, func(indexes []int) bool { return indexes == nil }) {
			p := u.Split(indexes)
			if answerAtRandom(r, p, fates); r.IntN(2) == 0 {
				p = forwarded(t, u, p)
			}
			parts = append(parts, p)
		}
		u.Join(parts)

		replies, errors := repliesOf(u, mark), 0
		gap := slices.IndexFunc(fates, func(f fate) bool { return f.status == NotReached })
		want := len(fates)
		if gap >= 0 && !slices.ContainsFunc(fates[gap:], func(f fate) bool { return f.effect }) {
			want, ended = gap, ended+1
		}
		if len(replies) != want || u.Ran != want%len(fates) {
			t.Fatalf("seed %d: %d replies and Ran %d, want %d", seed, len(replies), u.Ran, want)
		}
		for i, f := range fates {
			op := &u.Ops[i]
			switch {
			case i >= want:
				f, replies = fate{status: NotReached}, append(replies, nil)
			case f.status == NotReached && op.Raw != nil:
				f = fate{reply: op.Raw}
			case f.status == NotReached:
				f, skipped = fate{reply: []byte("-" + Strayed + "\r\n"), status: Skipped}, skipped+1
			}
			if op.Result.Status != f.status || !bytes.Equal(replies[i], f.reply) {
				t.Fatalf("seed %d: operation %d has status %d and reply %q, want %+v", seed, i, op.Result.Status, replies[i], f)
			}
			if bytes.HasPrefix(f.reply, []byte("-")) {
				errors++
			}
		}
		last := fates[len(fates)-1]
		blocked := last.effect && len(last.reply) == 0
		if u.Reply.Errors != errors || blocked != (u.Waiter != nil && u.Waiter.Blocked()) {
			t.Fatalf("seed %d: %d errors, want %d; the waiter is %+v", seed, u.Reply.Errors, errors, u.Waiter)
		}

		from := r.IntN(want)
		withdrawn := u.Withdraw(mark, from)
		if !slices.EqualFunc(withdrawn, replies[from:want], bytes.Equal) ||
			string(u.Reply.Buf) != "+earlier\r\n"+string(bytes.Join(replies[:from], nil)) {
			t.Fatalf("seed %d: withdrawing from %d returns %q, and leaves %q", seed, from, withdrawn, u.Reply.Buf)
		}
	}
	if ended == 0 || skipped == 0 {
		t.Errorf("%d batches have ended early, and %d operations were skipped", ended, skipped)
	}
}

// TestMeasuredPartReportsLater checks that only the reads of a part with complete replies count as
// reported when the whole batch must run again.
func TestMeasuredPartReportsLater(t *testing.T) {
	u := &Unit{Ops: []Op{{Cmd: CommandOf("GET")}, {Cmd: CommandOf("GET")}}, Reply: &resp.Writer{Proto: 2}}
	complete, measured := u.Split([]int{0}), u.Split([]int{1})
	complete.Reply.Null()
	measured.NeedMemory(100)
	u.Join([]*Unit{complete, measured})
	u.MarkReported()
	if u.Missing != 100 || !u.Ops[0].reported || u.Ops[1].reported || u.Ops[1].Result.Status != NeedsMemory || u.FirstRetryable() >= 0 {
		t.Errorf("%d bytes are missing, and the operations are %+v", u.Missing, u.Ops)
	}
}

// TestRepliesOfEarlierReleases covers an answer that does not say where its replies begin.
func TestRepliesOfEarlierReleases(t *testing.T) {
	want := [][]byte{[]byte("*2\r\n:1\r\n$1\r\n-\r\n"), []byte("+a\r\n+b\r\n"), []byte("-ERR c\r\n"), {}}
	u := &Unit{Ops: []Op{{}, {Raw: want[1]}, {}, {}}, Reply: &resp.Writer{Buf: append([]byte("+\r\n"), bytes.Join(want, nil)...)}}
	if got := repliesOf(u, 3); !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("the replies are %q", got)
	}
}

func TestRepliesDoNotAllocate(t *testing.T) {
	u := &Unit{Ops: make([]Op, 3), Reply: &resp.Writer{Proto: 2}}
	u.Fail(u.Ops, "ERR")
	size := 0
	allocations := testing.AllocsPerRun(1, func() {
		u.EndAt(len(u.Ops))
		for _, reply := range u.Replies(0) {
			size += len(reply)
		}
	})
	if allocations != 0 || size != 2*len(u.Reply.Buf) {
		t.Errorf("%v allocations for %d bytes of replies", allocations, size)
	}
}
