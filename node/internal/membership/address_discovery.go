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

// Nodes can restart with new IP addresses, and must find each other again without a Raft leader.
// Each node therefore runs discovery rounds: it asks candidate addresses which node is there (a
// hello), and stores the answers in its address book, which connections to peers use.
//
// A discovery round sends a bounded number of requests, whatever the cluster's size. It contacts
// members that are missing or advertise a new address, and a few others in rotation. A member that
// has been missing for long is tried less often, because it contacts the others when it returns.
//
// Besides a member's known addresses, there are two kinds of candidates. A hint is an address at
// which a peer has found a missing member. An entry is an address in the initial node list, the
// configured nodes from which the cluster was formed. A node also searches for its own entry, the
// one at which it answers its own hello, because that is the address that it normally advertises.

const (
	soughtAtOnce = 16 // Missing members, and initial node entries, tried per round.
	othersAtOnce = 4  // Additional members contacted per round.

	// Interval while no member is missing. An address change breaks connections, which triggers a
	// round.
	lookEvery   = 5 * time.Second
	seekLongest = 2 * time.Second // Longest interval between searches for one member.
)

// search is the state of address discovery. One goroutine owns it.
type search struct {
	ad      *Addresses
	members map[string]*sought
	asked   core.Rotation     // Members.
	tried   core.Rotation     // Entries of the initial node list.
	leadsTo map[string]string // The node that responded at each entry.
	entry   core.Address      // This node's entry, if found.

	// moved is since when the slot map has had an old address of this node, which the cluster
	// cannot update until all nodes are upgraded.
	moved    time.Time
	reported bool // Whether that was logged.
}

// sought is the discovery state of one member.
type sought struct {
	missing time.Time // When it stopped responding, or zero if it responded last time.
	said    string    // Its advertised address at the last attempt.
	// Whether this node had no urgent need of the member when it lost contact (Core.IsBystander).
	// That is common in a large cluster, where such nodes search at the lowest rate.
	far bool
}

// pause returns the interval between searches for a missing member.
func (m *sought) pause() time.Duration {
	if m.far {
		return seekLongest
	}
	return min(max(time.Since(m.missing)/5, askEvery), seekLongest)
}

func newSearch(ad *Addresses) *search { return &search{ad: ad, members: map[string]*sought{}} }

// look runs one discovery round and returns the delay until the next.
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

// choose returns the members to contact in this round, and those of them that are missing.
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
				s.asked.Next([]string{id}, 1, nil) // Treat it as just contacted.
			}
		}
		switch said := s.ad.book.places(id).said; {
		case !m.missing.IsZero():
			if missing = append(missing, id); said != m.said || s.ad.n.Mux.Up(id) {
				delete(s.asked, id) // It is back.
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

// entries returns the entries of the initial node list to contact. That is this node's own entry
// and, if that is unknown or seeking is set, some others. Except in a small cluster, it skips those
// that lead to a reachable member. The first round contacts all of them, because a node may
// advertise the wrong address until it has found its own entry.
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

// note records the responses in the address book.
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
		// A reachable member that was not part of this round keeps its address.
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

// names returns the members' host names from the slot map, or the saved name for a member that is
// not in the map yet.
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

// whereFound returns the address at which a node responded, or "". It prefers the previous address,
// unless the same process also responded at its advertised address.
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

// entryIn returns the initial node entry at which this process responds. If the previous entry is a
// host name and no other node responds there, it is kept, because name resolution may be failing
// temporarily.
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

// elsewhere returns the address of a member on another machine, or "". If there is one, this node
// should not advertise a loopback address (see Addresses.rename).
func (s *search) elsewhere() string {
	found := *s.ad.book.found.Load()
	for _, id := range slices.Sorted(maps.Keys(found)) {
		if host, _, _ := net.SplitHostPort(found[id]); !isLoopback(host) {
			return found[id]
		}
	}
	return ""
}

// perQuestion is added to the timeout and the retry interval for each address contacted.
const perQuestion = 10 * time.Millisecond

// maxHints limits the hints that one peer can give for one missing node.
const maxHints = 4

// askAll sends a hello with this node's address to all places concurrently, and returns the
// responses and errors by address. It stores the hints for this node and the missing ones in the
// book.
func (ad *Addresses) askAll(ctx context.Context, places map[string]bool, missing []string) (answers map[string]core.Hello, errs map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second+time.Duration(len(places))*perQuestion)
	defer cancel()
	self := ad.n.Self()
	find := append(slices.Clip(missing), self.ID)
	answers, errs = map[string]core.Hello{}, map[string]error{}
	var mu sync.Mutex // Guards answers and errs.
	var wg sync.WaitGroup
	for addr := range places {
		// Bounded by the timeout and awaited below.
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
