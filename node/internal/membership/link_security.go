package membership

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// LinkSecurity has nodes prove to each other that they belong together, and changes how they do it while they run.
type LinkSecurity struct {
	n          *core.Core
	protection protection
	visits     repeatFilter // for the log of visitor
}

// NewLinkSecurity returns the LinkSecurity of a node.
func NewLinkSecurity(n *core.Core) LinkSecurity {
	return LinkSecurity{n: n}
}

// How nodes come to rely on what others prove (package peer says how they prove it). A secret is changed on one node
// after the other, and a cluster of releases that proved nothing is upgraded in the same way. In both cases
// the new is asked for as soon as every member has shown that it can give it, and not before: the former secret
// is accepted until all know the present one, and the cluster's feature level stays below rules.ProvenNodes until each
// node is sure of all others. For that a node connects to members that it would have nothing to say to.

// proofEvery is the pause between two looks at what members have proved.
const proofEvery = 500 * time.Millisecond

// A former secret that is still accepted is logged after secretPatience, and again after secretReminder.
const (
	secretWarnAfter = 10 * time.Second
	secretReminder  = 10 * time.Minute
)

// protection is what a node knows of it.
type protection struct {
	changing sync.Mutex // held while the secret changes; guards secrets
	secrets  *secrets
	ring     *peer.Keyring
}

// Protect completes the options of the port for other nodes.
func (sec *LinkSecurity) Protect(o *peer.Options) error {
	var err error
	if sec.protection.secrets, err = loadSecrets(sec.n.Options.Dir, peer.NewKey(sec.n.Options.Protection.Secret), sec.n.CurrentCluster() != "", sec.n.Log); err != nil {
		return err
	}
	sec.protection.ring = sec.protection.secrets.ring()
	o.Keys = sec.protection.ring
	o.Earlier = func() bool { return !sec.n.Level().Has(rules.ProvenNodes) }
	if c := sec.n.Options.Protection.Certificates; c != nil {
		o.Certificates = &peer.Certificates{Wanted: c.Wanted, Load: c.Load, Names: func() []string { return append(sec.memberNames(), c.Names()...) }}
	}
	return nil
}

// memberNames returns the hosts and names of all members, and of those that the node forms a cluster with.
func (sec *LinkSecurity) memberNames() []string {
	var names []string
	for _, a := range sec.n.Options.InitialNodes {
		names = append(names, a.Host)
	}
	for _, m := range sec.n.Map().Nodes {
		names = append(names, m.Host, m.Hostname)
	}
	return names
}

// errProofNeeded refuses to do without what members on other machines are known by.
var errProofNeeded = errors.New("nodes on other machines need masterauth or tls-cluster to prove that they belong to the cluster")

// NeedsNoProof returns an error if there are members on other machines, which would be shut out without a secret and
// without TLS.
func (sec *LinkSecurity) NeedsNoProof() error {
	if !sec.n.Clustered() || !sec.n.Level().Has(rules.ProvenNodes) {
		return nil
	}
	if sec.n.UnprovenPeers(sec.n.Map(), func(s peer.ProofState) bool { return s.Near || !s.Connected }) != nil {
		return errProofNeeded
	}
	return nil
}

// TrySecureLinks returns an error if there are members that this node can't talk to by TLS: they would be shut out if it
// asked for that.
func (sec *LinkSecurity) TrySecureLinks() error {
	if !sec.n.Clustered() || !sec.n.Level().Has(rules.ProvenNodes) { // earlier releases don't know TLS, and may stay without
		return nil
	}
	var errs []error
	var mu sync.Mutex // guards errs
	var wg sync.WaitGroup
	for id, m := range sec.n.Map().Nodes {
		if id == sec.n.ID() {
			continue
		}
		wg.Go(func() {
			if err := sec.n.Mux.TrySecure(m.PeerAddr()); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, fmt.Errorf("no TLS with %s: %w", m.Addr(), err))
			}
		})
	}
	wg.Wait()
	if errs == nil {
		return nil
	}
	return errs[0] // clients get one line
}

// SetSecret puts another masterauth in force; "" is none. The one before it is accepted until all members know the new one.
func (sec *LinkSecurity) SetSecret(secret string) error {
	if !sec.n.Clustered() {
		return nil // nobody connects to a node alone
	}
	return sec.protection.use(peer.NewKey(secret))
}

// use puts another key in force. The one before it is still accepted.
func (p *protection) use(key peer.Key) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	if err := p.secrets.save(p.ring.With(key)); err != nil {
		return err
	}
	p.ring.Set(key)
	return nil
}

// ProofLoop connects to members as long as there is something that they have yet to prove.
func (sec *LinkSecurity) ProofLoop() {
	var r reminder
	for {
		next, changed := sec.n.Pace.Next(proofEvery, 4*proofEvery)
		select {
		case <-sec.n.Stop:
			return
		case <-changed:
		case <-next:
		}
		m := sec.n.Map()
		waiting := len(sec.protection.ring.Keys()) > 1
		if m.Nodes[sec.n.ID()] == nil || !waiting && sec.n.Level().Has(rules.ProvenNodes) {
			continue
		}
		sec.meetMembers(m)
		var missing []string
		if waiting {
			missing = sec.n.UnprovenPeers(m, func(s peer.ProofState) bool { return s.Present })
		}
		if missing == nil {
			r = reminder{}
			if waiting {
				sec.forgetSecrets()
			}
			continue
		}
		if who := strings.Join(missing, ", "); r.due(who, time.Now()) {
			sec.n.Log.Warn("the previous masterauth is still accepted: not all nodes have authenticated with the current one", "missing", who)
		}
	}
}

// reminder says when to log for whom a former secret is still accepted.
type reminder struct {
	began, last time.Time
	who         string
}

// due reports whether to log it now. Who changes the secret on all nodes takes a moment.
func (r *reminder) due(who string, now time.Time) bool {
	if r.began.IsZero() {
		r.began = now
	}
	if now.Sub(r.began) < secretWarnAfter || who == r.who && now.Sub(r.last) < secretReminder {
		return false
	}
	r.who, r.last = who, now
	return true
}

// meetMembers connects to the members that there is no connection to, and waits for them.
func (sec *LinkSecurity) meetMembers(m *slots.Map) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*proofEvery)
	defer cancel()
	var wg sync.WaitGroup
	for _, id := range m.NodeIDs() {
		if id == sec.n.ID() || sec.n.Mux.ProofState(id).Connected {
			continue
		}
		addr := m.Nodes[id].PeerAddr()
		wg.Go(func() {
			var h core.Hello
			_ = sec.n.Call(ctx, id, addr, core.SvcHello, struct{}{}, &h) // who doesn't answer has proved nothing
		})
	}
	wg.Wait()
}

// forgetSecrets leaves only the secret in force. Where there was none before, a node of an earlier release may still come
// back, until the level forbids it.
func (sec *LinkSecurity) forgetSecrets() {
	changed, err := sec.protection.forget(!sec.n.Level().Has(rules.ProvenNodes))
	switch {
	case err != nil:
		sec.n.Log.Warn("the previous masterauth is still accepted: it cannot be removed from the file", "error", err)
	case changed:
		sec.n.Log.Info("all nodes have authenticated with the current masterauth: the previous one is no longer accepted")
	}
}

// forget leaves only the key in force, and with none also that of nodes without a secret.
func (p *protection) forget(none bool) (changed bool, err error) {
	p.changing.Lock()
	defer p.changing.Unlock()
	next := p.ring.Kept(none)
	if len(next) == len(p.ring.Keys()) {
		return false, nil
	}
	if err := p.secrets.save(next); err != nil {
		return false, err
	}
	p.ring.Keep(none)
	return true, nil
}

// foundedAt returns the highest level that all founders take.
func foundedAt(founders []core.Hello) rules.Level {
	level := rules.Newest
	for _, h := range founders {
		level = min(level, rules.OrFirst(h.Level))
	}
	return level
}

// keys returns those by which nodes prove that they belong together.
func (sec *LinkSecurity) keys() *peer.Keyring { return sec.protection.ring }
