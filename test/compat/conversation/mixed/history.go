package mixed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// outcome is what became of a unit, as far as its client can tell.
type outcome int

const (
	answered outcome = iota
	refused          // It was not executed, and never will be.
	unknown          // It may take effect, now or later.
)

// event is one attempt to run a unit.
type event struct {
	client  int
	unit    unit
	outcome outcome
	replies []wire.Reply
	db      string // The placeholder for its database. Only History.orders sets it.
}

// History is what a program has observed.
type History struct {
	Program *Program

	events  []event
	finding *Finding // Something that is wrong whatever the oracle says.
	server  *Server  // On which it ran.
}

// refusal matches the errors that docs/clients.md lists as "not executed", and that a fault or a
// redirect can cause.
var refusal = regexp.MustCompile(
	`^(EXECABORT Transaction discarded because of: )?(MOVED|ASK|CLUSTERDOWN|TRYAGAIN|LOADING|MASTERDOWN|MISCONF|NOREPLICAS|READONLY|UNBLOCKED) `)

// onceRefusal begins the documented error for a command for all shards inside ONCE.
const onceRefusal = "ERR ONCE cannot run '"

func isRefusal(r wire.Reply) bool { return r.IsError() && refusal.Match(r.Str) }

// refusedInScript reports whether a script's writes were refused. As in Redis, the script continues.
func refusedInScript(r wire.Reply) bool {
	return slices.ContainsFunc(r.Elems, func(e wire.Reply) bool {
		return e.IsError() && slices.Contains([]string{"NOREPLICAS", "MISCONF", "READONLY"}, errorCode(e)) || refusedInScript(e)
	})
}

// Run runs a program, whose keys must not exist.
func Run(s *Server, p *Program) *History {
	h, se := &History{Program: p, server: s}, newSession(s, p)
	defer se.close()
	for i, c := range p.clients {
		if err := se.connect(i, s.addr(c.node)); err != nil {
			h.fail(s, "a client cannot connect", "", err.Error())
			return h
		}
	}
	for _, st := range p.steps {
		if p.slow && s.Pause > 0 {
			time.Sleep(rand.N(s.Pause))
		}
		st.units = slices.DeleteFunc(slices.Clone(st.units), func(u unit) bool {
			return turnedOff(attempt{Server: s, unit: u, atReplica: s.mayRefuse(se.addrs[st.client])})
		})
		for redirects := 0; len(st.units) > 0 && redirects < 3; redirects++ {
			first := len(h.events)
			if !h.record(se, st) {
				return h
			}
			var addr string
			if st.units, addr = redirected(h.events[first:]); addr == "" {
				break
			}
			if se.connect(st.client, addr) != nil {
				return h
			}
			// To the oracle, a new connection is the same as a discarded transaction.
			h.events = append(h.events, event{client: st.client, unit: unit{multi: true}, outcome: refused})
		}
	}
	return h
}

// redirected returns the units that got MOVED, and the first address that was named.
func redirected(events []event) (units []unit, addr string) {
	for _, e := range events {
		if i := slices.IndexFunc(e.replies, func(r wire.Reply) bool { return redirect(r) != "" }); i >= 0 && e.outcome == refused {
			if units = append(units, e.unit); addr == "" {
				addr = redirect(e.replies[i])
			}
		}
	}
	return units, addr
}

// fail records something that is wrong only if the server is healthy.
func (h *History) fail(s *Server, kind, subject, detail string) {
	if s.Healthy && h.finding == nil {
		h.finding = &Finding{Kind: kind + " without a fault", Subject: subject, Detail: detail}
	}
}

// record runs a step, and reports whether the program can continue.
func (h *History) record(s *session, st step) bool {
	replies, err := s.send(st)
	text := (&Program{clients: s.program.clients, steps: []step{st}}).String()
	if errors.Is(err, errOutOfStep) || errors.Is(err, wire.ErrMalformed) {
		h.finding = &Finding{Kind: "replies out of step", Subject: text, Detail: err.Error()}
		return false
	}
	if err != nil {
		h.finding = s.unanswered(text, err)
	}
	certain := err == nil
	for i, u := range st.units {
		e := event{client: st.client, unit: u}
		if i < len(replies) {
			e.replies = replies[i]
		}
		if f := s.checkRole(s.addrs[st.client], u, e.replies); f != nil {
			h.finding = f
		}
		if e.outcome = h.classify(s.Server, e.unit, e.replies); e.outcome == unknown {
			certain = false
		}
		h.events = append(h.events, e)
	}
	return certain && h.finding == nil
}

// withoutReply returns the outcome of a unit whose connection has ended.
func (s *Server) withoutReply() outcome {
	if s.Orderly {
		return refused
	}
	return unknown
}

func (h *History) classify(s *Server, u unit, replies []wire.Reply) outcome {
	if replies == nil {
		return s.withoutReply()
	}
	last := replies[len(replies)-1]
	ran := func(r wire.Reply) bool { return !r.IsError() && string(r.Str) != "QUEUED" }
	if u.multi && slices.ContainsFunc(replies[1:len(replies)-1], ran) {
		h.finding = &Finding{Kind: "a command runs outside its transaction", Subject: u.String()}
	}
	if u.multi && last.IsError() && errorCode(last) == "EXECABORT" {
		if i := slices.IndexFunc(replies, isRefusal); i >= 0 {
			last = replies[i]
		}
	}
	if readOnlyReply(last) { // checkRole has decided whether the node may refuse.
		return refused
	}
	if refusedInScript(last) {
		h.fail(s, "refusal", u.String(), string(last.Raw))
		return refused
	}
	switch {
	case u.multi && last.Null && s.Moving && h.watches():
		return refused
	case !last.IsError():
		return answered
	case strings.HasPrefix(string(last.Str), onceRefusal) && u.has("*") && s.Sharded, s.Cluster && redirect(last) != "":
		return refused
	case u.calls[0].forged != "" && strings.HasPrefix(string(last.Str), u.calls[0].forged) && isRefusal(last):
		return unknown // It may be the script's reply or the server's.
	case errorCode(last) == "UNCERTAIN":
		if h.fail(s, "unknown outcome", u.String(), string(last.Str)); s.Certain && h.finding == nil {
			h.finding = &Finding{Kind: "unknown outcome at a surviving node", Subject: u.String(), Detail: string(last.Str)}
		}
		return unknown
	case isRefusal(last) && u.is("WATCH"):
		h.fail(s, "refusal", u.String(), string(last.Str))
		return unknown // It may have watched some of its keys.
	case isRefusal(last):
		h.fail(s, "refusal", u.String(), string(last.Str))
		return refused
	}
	return answered
}

// watches reports whether the program uses WATCH.
func (h *History) watches() bool {
	return slices.ContainsFunc(h.Program.steps, func(s step) bool { return s.units[0].is("WATCH") })
}

// Counts returns how many units were answered, were refused, and have an unknown outcome.
func Counts(histories []*History) (counts [3]int) {
	for _, h := range histories {
		for _, e := range h.events {
			if e.unit.calls != nil {
				counts[e.outcome]++
			}
		}
	}
	return counts
}

// String lists the events.
func (h *History) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%shistory, with clients %+v:\n", h.server.topology(), h.Program.clients)
	for _, e := range h.events {
		reply := "no reply"
		if n := len(e.replies); n > 0 {
			reply = e.unit.result(e.replies[n-1])
		}
		if e.unit.calls != nil {
			fmt.Fprintf(&b, "  client %d> %s => %.120q\n", e.client, e.unit, reply)
		}
	}
	return b.String()
}
