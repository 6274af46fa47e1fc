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

// LinkSecurity manages the credentials with which nodes authenticate each other, and rotates them
// at run time.
type LinkSecurity struct {
	n          *core.Core
	protection protection
	visits     repeatFilter // Suppresses repeated warnings of outbound_link.go.
}

// NewLinkSecurity returns the LinkSecurity of a node.
func NewLinkSecurity(n *core.Core) LinkSecurity {
	return LinkSecurity{n: n}
}

// Package peer implements the authentication itself. This file decides when to require it. The
// secret (masterauth) is rotated one node at a time, and nodes are upgraded from releases without
// authentication in the same way. In both cases, the new credential becomes mandatory only after
// every member has presented it. The previous secret is accepted until all members know the current
// one, and the feature level stays below rules.ProvenNodes until each node has authenticated all
// others. To find out, a node also connects to members that it would not otherwise contact.

// proofEvery is the interval between checks of the members' authentication.
const proofEvery = 500 * time.Millisecond

// A previous secret that is still accepted is logged after secretWarnAfter, and then every
// secretReminder.
const (
	secretWarnAfter = 10 * time.Second
	secretReminder  = 10 * time.Minute
)

// protection holds the accepted keys.
type protection struct {
	changing sync.Mutex // Held while the secret changes; guards secrets.
	secrets  *secrets
	ring     *peer.Keyring
}

// Protect adds the credentials to the options of the peer port.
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

// memberNames returns the hosts and host names of all members and initial nodes. Package peer uses
// them to recognize a member's certificate.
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

// errProofNeeded rejects disabling the authentication that remote members need.
var errProofNeeded = errors.New("nodes on other machines need masterauth or tls-cluster to prove that they belong to the cluster")

// NeedsNoProof returns an error if members on other machines would be locked out without a secret
// or TLS. CONFIG SET calls it before it accepts settings that have neither.
func (sec *LinkSecurity) NeedsNoProof() error {
	if !sec.n.Clustered() || !sec.n.Level().Has(rules.ProvenNodes) {
		return nil
	}
	if sec.n.UnprovenPeers(sec.n.Map(), func(s peer.ProofState) bool { return s.Near || !s.Connected }) != nil {
		return errProofNeeded
	}
	return nil
}

// TrySecureLinks returns an error if a member cannot be reached over TLS, so that requiring TLS
// would lock it out.
func (sec *LinkSecurity) TrySecureLinks() error {
	// Older releases lack TLS and may continue without it.
	if !sec.n.Clustered() || !sec.n.Level().Has(rules.ProvenNodes) {
		return nil
	}
	var errs []error
	var mu sync.Mutex // Guards errs.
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
	return errs[0] // An error reply is a single line.
}

// SetSecret changes masterauth, where "" means none. The previous secret is accepted until all
// members know the new one.
func (sec *LinkSecurity) SetSecret(secret string) error {
	if !sec.n.Clustered() {
		return nil // A standalone node has no peers.
	}
	return sec.protection.use(peer.NewKey(secret))
}

// use makes key the current key. The previous one remains accepted.
func (p *protection) use(key peer.Key) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	if err := p.secrets.save(p.ring.With(key)); err != nil {
		return err
	}
	p.ring.Set(key)
	return nil
}

// ProofLoop connects to members until all have authenticated with the current credentials.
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

// reminder limits the rate of warnings about a previous secret.
type reminder struct {
	began, last time.Time
	who         string
}

// due reports whether to warn now. It first leaves the operator time to update all nodes.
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

// meetMembers connects to all unconnected members and waits for the results.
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
			// A member that does not respond stays unauthenticated.
			_ = sec.n.Call(ctx, id, addr, core.SvcHello, struct{}{}, &h)
		})
	}
	wg.Wait()
}

// forgetSecrets drops all previous secrets. If there was no secret before, unauthenticated nodes of
// older releases are still accepted until the feature level forbids it.
func (sec *LinkSecurity) forgetSecrets() {
	changed, err := sec.protection.forget(!sec.n.Level().Has(rules.ProvenNodes))
	switch {
	case err != nil:
		sec.n.Log.Warn("the previous masterauth is still accepted: it cannot be removed from the file", "error", err)
	case changed:
		sec.n.Log.Info("all nodes have authenticated with the current masterauth: the previous one is no longer accepted")
	}
}

// forget keeps only the current key and, if the argument none is true, the key that stands for no
// secret.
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

// foundedAt returns the feature level at which a new cluster starts: the highest that all founding
// nodes accept.
func foundedAt(founders []core.Hello) rules.Level {
	level := rules.Newest
	for _, h := range founders {
		level = min(level, rules.OrFirst(h.Level))
	}
	return level
}

// keys returns the keyring for peer authentication.
func (sec *LinkSecurity) keys() *peer.Keyring { return sec.protection.ring }
