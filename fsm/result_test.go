package fsm

import (
	"reflect"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
)

// TestRepliesAreNotResults checks that a script can return each error that accompanies a status.
func TestRepliesAreNotResults(t *testing.T) {
	p := shardOf(t)
	for _, text := range []string{"WANTS AQAAAWEA", errNoScript, Strayed, "ERR " + scriptNeedsHold, errOtherHome, errPoison, killedPrefix, errOOM} {
		for _, effect := range []string{"", "redis.call('incr', KEYS[1]) "} {
			ops := []Op{evalOp(effect+"return redis.error_reply(ARGV[1])", text)}
			if reply := p.apply(0, ops...); string(reply) != "-"+text+"\r\n" || ops[0].Result != (Result{}) {
				t.Errorf("%sreturn %q: reply %q, result %+v", effect, text, reply, ops[0].Result)
			}
		}
	}
}

// TestResults checks the status for each reason, and that it reaches another node with or without
// the encoding that earlier releases lack.
func TestResults(t *testing.T) {
	unknown := "EVALSHA " + strings.Repeat("a", 40) + " 1 b"
	once := "ONCE id " + string(OnceHead(2, 1000, 1000, "user")) + " "
	for _, c := range []struct {
		op   Op
		want Status
	}{
		{writeOp("INCR b"), Answered},
		{step(t, 0, "INCR", "a"), Skipped},
		{writeOp(unknown), NeedsScript},
		{writeOp(once + unknown), NeedsScript},
		{writeOp(once + "EXEC 2 INCR b 4 " + unknown), Answered},
		{Op{Tx: []Op{writeOp("INCR b"), writeOp(unknown)}}, Answered},
		{evalOp("return redis.call('get', 'a')"), NeedsKeys},
		{evalOp("return redis.call('dbsize')"), NeedsKeys},
		{evalOp("return redis.call('pubsub', 'numpat')"), NeedsAnswers},
		{evalOp("return redis.call('flushall')"), NeedsAllShards},
	} {
		sent := &Unit{Ops: []Op{writeOp("SET b 1"), c.op}}
		p := shardOf(t)
		p.leader.redirect = func(w *resp.Writer, _ uint16) { w.Error(Strayed) }
		replies := p.apply(0, sent.Ops...)
		if got := sent.Ops[1].Result.Status; got != c.want {
			t.Errorf("%q: status %d, want %d; replies %q", c.op.Args, got, c.want, replies)
		}
		encoded := sent.AppendResults(nil)
		withoutLengths := len(encoded) - 2 // As release 0.8.0 sends them.
		for n := range len(encoded) + 1 {
			received := &Unit{Ops: make([]Op, 2), Reply: &resp.Writer{}}
			ok := received.TakeResults(encoded[:n], replies)
			received.Reply.Raw(replies)
			if ok && string(repliesOf(received, 0)[0]) != "+OK\r\n" {
				t.Errorf("%q: %d of %d bytes yield the replies %q", c.op.Args, n, len(encoded), repliesOf(received, 0))
			}
			if ok != (n == 0 || n == withoutLengths || n == len(encoded)) || ok && string(received.AppendResults(nil)) != string(encoded) {
				t.Errorf("%q: %d of %d bytes yield %v, %+v", c.op.Args, n, len(encoded), ok, received.Ops[1].Result)
			}
		}
	}
}

// TestEscapeReplies checks that a region of an earlier release sees only genuine requests.
func TestEscapeReplies(t *testing.T) {
	u := &Unit{Ops: []Op{evalOp("return redis.error_reply('WANTS AQAAAWEA')"), evalOp("return redis.call('get', 'a')")}}
	u.Reply = &resp.Writer{Buf: shardOf(t).apply(0, u.Ops...), Errors: 2}
	if u.EscapeReplies(); string(u.Reply.Buf) != "-ERR WANTS AQAAAWEA\r\n-WANTS AQAAAWEA\r\n" {
		t.Errorf("the replies are %q", u.Reply.Buf)
	}
}

// TestPartFields fails for a new field of Unit until it is listed here, and handled accordingly.
func TestPartFields(t *testing.T) {
	const (
		inherited = " Client ReadOnly Nearby Order Held Seed Abandoned Withdrawn Budget AnswerQuery "
		absorbed  = " Index Missing "
		replaced  = " Reply Flushed "
		private   = " Ops Stale Unsharded Sweep Stopped Deferred Window Waiter Room Ran Measure InSteps "
	)
	full := &Unit{}
	for field, v := range reflect.ValueOf(full).Elem().Fields() {
		switch kind := v.Kind(); {
		case !field.IsExported(), kind == reflect.Slice:
		case kind == reflect.Bool:
			v.SetBool(true)
		case kind == reflect.Func:
			v.Set(reflect.MakeFunc(v.Type(), nil))
		case kind == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		default:
			v.Set(reflect.ValueOf(1).Convert(v.Type()))
		}
	}
	part, whole := full.Part(), &Unit{}
	whole.Absorb(full)
	for field, v := range reflect.ValueOf(part).Elem().Fields() {
		in := func(list string) bool { return strings.Contains(list, " "+field.Name+" ") }
		merged := !reflect.ValueOf(whole).Elem().FieldByName(field.Name).IsZero()
		if field.IsExported() && (!in(inherited+absorbed+replaced+private) || v.IsZero() == in(inherited+replaced) || merged != in(absorbed)) {
			t.Errorf("Unit.%s: set in a part: %v, absorbed: %v", field.Name, !v.IsZero(), merged)
		}
	}
	if *part.Flushed = true; *full.Flushed || part.Reply == full.Reply {
		t.Error("a part shares its output")
	}
	if full.Absorb(part); !*full.Flushed {
		t.Error("Flushed is not absorbed")
	}
}

// TestMeasuredReadCountsOnce covers a read that runs again because its first run only measured the reply.
func TestMeasuredReadCountsOnce(t *testing.T) {
	p := newPair(t, Options{})
	p.doWords("SET large " + strings.Repeat("x", 100))
	p.events[0] = nil
	for _, measure := range []int{10, 0} {
		p.leader.Read(&Unit{Ops: []Op{step(t, 0, "MGET", "large", "none")}, Reply: &resp.Writer{Proto: 2}, Measure: measure}, p.now, 1)
	}
	if hits, misses := p.leader.Stats.Hits.Load(), p.leader.Stats.Misses.Load(); hits != 1 || misses != 1 {
		t.Errorf("%d hits and %d misses", hits, misses)
	}
}
