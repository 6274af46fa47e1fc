package membership

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
)

// A look asks a bounded number of questions, however large the cluster is (turns.go): of the members that are missing or have said that they are elsewhere,
// and of the others those whose turn it is. Who has been missing for long is asked for more rarely. When it comes back it asks the others itself.

const (
	soughtAtOnce = 16 // members that a look searches for, and entries of the list of initial nodes that it tries
	othersAtOnce = 4  // members that it asks besides

	lookEvery   = 5 * time.Second // while nobody is missing: whoever gets another address loses its connections, which stirs
	seekLongest = 2 * time.Second // between two searches for the same member
)

// search looks for the other nodes. It belongs to one goroutine.
type search struct {
	ad      *Addresses
	members map[string]*sought
	asked   core.Rotation     // members
	tried   core.Rotation     // entries of the list of initial nodes
	leadsTo map[string]string // who has answered at these
	entry   core.Address      // of this node in that list, if it was found

	moved    time.Time // since when the map has an old address that it can't change
	reported bool      // and that was logged
}

// sought is what a search knows of a member.
type sought struct {
	missing time.Time // since when it hasn't answered; zero: it has at its last turn
	said    string    // where it had said that it is by then
	far     bool      // this node was a bystander when it lost it
}

// pause returns how long it is from one search for a missing member to the next.
func (m *sought) pause() time.Duration {
	if m.far {
		return seekLongest
	}
	return min(max(time.Since(m.missing)/5, askEvery), seekLongest)
}

func newSearch(ad *Addresses) *search { return &search{ad: ad, members: map[string]*sought{}} }

// look asks once, and returns when it is time for the next look.
func (s *search) look(ctx context.Context) time.Duration {
	ad := s.ad
	members := ad.members()
	chosen, missing := s.choose(members)
	places := s.entries(len(missing) > 0 || len(members) == 0)
	for _, id := range chosen {
		places[ad.Resolve(id, members[id][0])] = true
		more := ad.book.places(id)
		if s.members[id].said = more.said; more.said != "" {
			places[more.said] = true
		}
		if slices.Contains(missing, id) {
			for _, addr := range append(members[id], more.hints...) {
				places[addr] = true
			}
		}
	}
	answers, _ := ad.askAll(ctx, places, missing)
	s.entry = ad.entryIn(answers, s.entry)
	s.note(members, chosen, answers)
	next := lookEvery
	for _, m := range s.members {
		if !m.missing.IsZero() {
			next = min(next, m.pause())
		}
	}
	return next
}

// choose returns the members that a look asks, and those of them that are missing.
func (s *search) choose(members map[string][]string) (chosen, missing []string) {
	maps.DeleteFunc(s.members, func(id string, _ *sought) bool { return members[id] == nil })
	s.asked.Keep(func(id string) bool { return members[id] != nil })
	var moved, others []string
	for id := range members {
		m := s.members[id]
		if m == nil {
			m = &sought{missing: time.Now()}
			s.members[id] = m
		}
		if m.missing.IsZero() && !s.ad.n.Mux.Up(id) {
			if m.missing, m.far = time.Now(), s.ad.n.IsBystander(id); m.far {
				s.asked.Next([]string{id}, 1, nil) // as if it had just been asked
			}
		}
		switch said := s.ad.book.places(id).said; {
		case !m.missing.IsZero():
			if missing = append(missing, id); said != m.said || s.ad.n.Mux.Up(id) {
				delete(s.asked, id) // it is back
			}
		case said != m.said && said != s.ad.Resolve(id, ""):
			moved = append(moved, id)
		default:
			others = append(others, id)
		}
	}
	missing = s.asked.Next(missing, soughtAtOnce, func(id string) time.Duration { return s.members[id].pause() / 2 })
	return slices.Concat(missing, s.asked.Next(moved, soughtAtOnce, nil), s.asked.Next(others, othersAtOnce, nil)), missing
}

// entries returns the entries of the list of initial nodes at which a look asks: this node's own, and if somebody is sought some at which no member has
// answered that is there. The first look asks at all: until it has found its own, a node may call itself otherwise than the others know it.
func (s *search) entries(seeking bool) map[string]bool {
	places, most := map[string]bool{}, soughtAtOnce
	if s.leadsTo == nil {
		s.leadsTo, most = map[string]string{}, len(s.ad.n.Options.InitialNodes)
	}
	var open []string
	for _, a := range s.ad.n.Options.InitialNodes {
		addr := a.PeerAddr()
		switch m := s.members[s.leadsTo[addr]]; {
		case s.leadsTo[addr] == s.ad.n.ID():
			places[addr] = true
		case (seeking || s.entry == (core.Address{})) && (m == nil || !m.missing.IsZero() || len(s.members) <= othersAtOnce):
			open = append(open, addr)
		}
	}
	for _, addr := range s.tried.Next(open, most, nil) {
		places[addr] = true
	}
	return places
}

// note enters the answers into the book.
func (s *search) note(members map[string][]string, asked []string, answers map[string]core.Hello) {
	ad := s.ad
	for _, a := range ad.n.Options.InitialNodes {
		if h, ok := answers[a.PeerAddr()]; ok {
			s.leadsTo[a.PeerAddr()] = h.Node
		}
	}
	at := map[string][]string{}
	for _, id := range asked {
		at[id] = nil
	}
	for addr, h := range answers {
		// One that is there and wasn't asked for stays where it is.
		if m := s.members[h.Node]; m != nil && (!m.missing.IsZero() || slices.Contains(asked, h.Node)) {
			at[h.Node] = append(at[h.Node], addr)
		}
	}
	found := maps.Clone(*ad.book.found.Load())
	maps.DeleteFunc(found, func(id, _ string) bool { return members[id] == nil })
	for id := range at {
		switch m, addr := s.members[id], whereFound(answers, id, ad.Resolve(id, members[id][0])); {
		case addr != "":
			found[id], m.missing, m.far = addr, time.Time{}, false
		case m.missing.IsZero():
			m.missing = time.Now()
		}
	}
	ad.book.looked(at, members)
	ad.keepBook(found, ad.names(members))
}

// names returns the names of the members: those of the map, and for whom it doesn't name yet those from before.
func (ad *Addresses) names(members map[string][]string) map[string]string {
	out, m, before := map[string]string{}, ad.n.Map(), ad.book.allNames()
	for id := range members {
		name := before[id]
		if node := m.Nodes[id]; node != nil {
			name = nameOf(node)
		}
		if name != "" {
			out[id] = name
		}
	}
	return out
}

// whereFound returns the address at which a node has answered, "" if it hasn't: the one from before, if the same process
// isn't also where it says.
func whereFound(answers map[string]core.Hello, id, before string) string {
	if h, ok := answers[before]; ok && h.Node == id {
		if h.Self == nil {
			return before
		}
		if there, ok := answers[h.Self.PeerAddr()]; ok && there.Process == h.Process {
			return h.Self.PeerAddr()
		}
		return before
	}
	for _, addr := range slices.Sorted(maps.Keys(answers)) {
		if answers[addr].Node == id {
			return addr
		}
	}
	return ""
}

// entryIn returns which of the initial nodes this one is: the one at which it answers. before is what it was, which a name
// remains while nobody else answers there: it may not be resolved at the moment.
func (ad *Addresses) entryIn(answers map[string]core.Hello, before core.Address) core.Address {
	for _, a := range ad.n.Options.InitialNodes {
		if answers[a.PeerAddr()].Process == ad.n.ProcessID {
			return a
		}
	}
	if _, taken := answers[before.PeerAddr()]; taken || net.ParseIP(before.Host) != nil {
		return core.Address{}
	}
	return before
}

// elsewhere returns the address of a member that isn't on this machine, "" if there is none.
func (s *search) elsewhere() string {
	found := *s.ad.book.found.Load()
	for _, id := range slices.Sorted(maps.Keys(found)) {
		if host, _, _ := net.SplitHostPort(found[id]); !isLoopback(host) {
			return found[id]
		}
	}
	return ""
}

// perQuestion is how much longer it may take to ask many for each of them, and how much later they are asked again.
const perQuestion = 10 * time.Millisecond

// maxHints is how many places another node may name for one that is missing.
const maxHints = 4

// askAll asks at all places at once who is there, and says where this node is. errs has why there was no answer,
// and the book where others have found this node and those that are missing.
func (ad *Addresses) askAll(ctx context.Context, places map[string]bool, missing []string) (answers map[string]core.Hello, errs map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second+time.Duration(len(places))*perQuestion)
	defer cancel()
	self := ad.n.Self()
	find := append(slices.Clip(missing), self.ID)
	answers, errs = map[string]core.Hello{}, map[string]error{}
	var mu sync.Mutex // guards both
	var wg sync.WaitGroup
	for addr := range places {
		// Ends with the answer, for which there is a limit; waited for below.
		wg.Go(func() {
			var h core.Hello
			err := ad.n.Call(ctx, "", addr, core.SvcHello, core.HelloRequest{Self: &self, Find: find}, &h)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[addr] = err
				return
			}
			answers[addr] = h
		})
	}
	wg.Wait()
	hints := map[string][]string{}
	for _, id := range find {
		hints[id] = nil
	}
	for _, h := range answers {
		ad.heard(h.Node, h.Self)
		for _, id := range find {
			hints[id] = append(hints[id], h.Found[id][:min(len(h.Found[id]), maxHints)]...)
		}
	}
	ad.book.hear(hints)
	return answers, errs
}
