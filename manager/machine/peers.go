package machine

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// Managers communicate on ManagerPort with mutual TLS, using certificates from the cluster's CA.
// They request each other's status, and the leading manager runs commands on servers as a local
// operator would. This file is the client side, and peer_server.go is the server side.

const (
	pollInterval   = 2 * time.Second
	downAfter      = 5 * time.Second // The silence after which a machine counts as down.
	requestTimeout = 10 * time.Second
	maxMessage     = 64 << 20
)

// peers sends requests to the managers of all machines and tracks which are up. Packages control,
// requests and survey reach the machines through it. It is safe for concurrent use.
type peers struct {
	ctx     context.Context // Done when the manager closes.
	host    *host.Host
	cluster *atomic.Pointer[cluster.Cluster]                // Holds nil outside a cluster.
	report  func(ctx context.Context, figures bool) *Report // Describes this machine.

	removed    atomic.Bool // This machine has been removed from the cluster.
	superseded atomic.Bool // Another machine has a later generation.

	mu     sync.Mutex
	client *http.Client // Nil until connect is called.
	secure *tls.Config  // Likewise.
	seen   map[int]contact
}

// contact holds the time and content of a machine's last response.
type contact struct {
	at     time.Time
	tried  bool // It has been queried since this manager started.
	report *Report
}

// connect configures TLS in both directions to trust only the members of the cluster.
func (p *peers) connect(s *state.State) error {
	secure, err := trust.Between(trust.Trusted(&s.Cluster), s.Cluster.ID, func() (*tls.Certificate, error) { return p.host.Certificate(), nil })
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.secure = secure
	if p.client != nil {
		p.client.CloseIdleConnections()
	}
	p.client = &http.Client{Timeout: requestTimeout, Transport: &http.Transport{TLSClientConfig: secure.Clone(), MaxIdleConnsPerHost: 4, IdleConnTimeout: time.Minute}}
	return nil
}

// config returns the current TLS configuration, which changes when the CA is replaced.
func (p *peers) config(*tls.ClientHelloInfo) (*tls.Config, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.secure, nil
}

// ask sends a request to the manager of another machine.
func (p *peers) ask(ctx context.Context, at *state.Machine, method, path string, in, out any) error {
	p.mu.Lock()
	client := p.client
	p.mu.Unlock()
	if client == nil || at == nil {
		return errors.New("that machine is not in the cluster")
	}
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+at.Host(ManagerPort)+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set(generationHeader, strconv.FormatInt(generation(p.cluster.Load()), 10))
	resp, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("node %d is not responding: %w", at.ID, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusGone {
		return errGone
	}
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxMessage))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(strings.TrimSpace(string(b)))
	}
	if err != nil {
		return fmt.Errorf("node %d: %w", at.ID, err)
	}
	return json.Unmarshal(b, out)
}

// reportPath returns the path of a report request. It identifies the sender and carries the known
// machine addresses.
func (p *peers) reportPath(figures bool) string {
	c := p.cluster.Load()
	seats, err := json.Marshal(c.Addresses.All())
	if err != nil {
		seats = nil
	}
	known := c.State()
	path := fmt.Sprintf("/report?from=%d&generation=%d&revision=%d&seats=%s", c.Machine(), known.Cluster.Generation, known.Revision, url.QueryEscape(string(seats)))
	if figures {
		path += "&figures"
	}
	return path
}

// Look queries all machines and returns the reports of those that respond.
func (p *peers) Look(ctx context.Context, figures bool) map[int]*Report {
	s := p.cluster.Load().State()
	path := p.reportPath(figures)
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int]*Report{}
	for id, at := range s.Machines {
		wg.Add(1)
		go func() { // Ends with the response or with ctx.
			defer wg.Done()
			r := &Report{}
			var err error
			if id == p.own() {
				r = p.report(ctx, figures)
			} else {
				err = p.ask(ctx, at, http.MethodGet, path, nil, r)
			}
			p.note(id, r, err)
			if errors.Is(err, errGone) {
				p.removed.Store(true)
			}
			if err != nil {
				return
			}
			if id != p.own() {
				p.learn(r.Seats)
				if r.Generation > s.Cluster.Generation {
					p.superseded.Store(true)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = r
		}()
	}
	wg.Wait()
	return all
}

// meet queries a machine that has sent a request, so that it counts as up before the next poll.
func (p *peers) meet(ctx context.Context, id int) {
	if p.Met(id) {
		return
	}
	r := &Report{}
	p.note(id, r, p.ask(ctx, p.cluster.Load().State().Machines[id], http.MethodGet, p.reportPath(false), nil, r))
}

func (p *peers) note(id int, r *Report, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.seen[id]
	if err == nil {
		p.seen[id] = contact{at: time.Now(), tried: true, report: r}
		return
	}
	if was.at.IsZero() {
		was.at = time.Now() // It may have just joined.
	}
	was.tried = true
	p.seen[id] = was
}

// own returns this machine's ID, or 0 if it is in no cluster.
func (p *peers) own() int {
	if c := p.cluster.Load(); c != nil {
		return c.Machine()
	}
	return 0
}

// Up reports whether a machine has responded recently.
func (p *peers) Up(id int) bool { return p.Away(id) < downAfter }

// Met reports whether a machine is up and has responded since this manager started. Up alone is
// also true for a machine that has not been queried yet.
func (p *peers) Met(id int) bool { return id == p.own() || p.Up(id) && p.Last(id) != nil }

// Away returns how long a machine has been silent, or 0 if it has not been queried.
func (p *peers) Away(id int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if one := p.seen[id]; one.tried && id != p.own() {
		return time.Since(one.at)
	}
	return 0
}

// Last returns a machine's last report, or nil. The local report is always current.
func (p *peers) Last(id int) *Report {
	if id == p.own() {
		return p.report(context.Background(), false) // It sends no requests.
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen[id].report
}

// Taken returns why a port is unavailable on one of the machines, or "" if it is free on all.
func (p *peers) Taken(ctx context.Context, machines []int, port int) string {
	for _, id := range machines {
		text := ""
		if id == p.own() {
			text = host.PortTaken(p.cluster.Load().State().Machines[id], port)
		} else if err := p.ask(ctx, p.cluster.Load().State().Machines[id], http.MethodGet, fmt.Sprintf("/port?port=%d", port), nil, &text); err != nil {
			text = err.Error()
		}
		if text != "" {
			return text
		}
	}
	return ""
}

// Restart restarts a server on a machine.
func (p *peers) Restart(ctx context.Context, machine int, server string) error {
	if machine == p.own() {
		return p.host.Servers.Restart(server)
	}
	return p.ask(ctx, p.cluster.Load().State().Machines[machine], http.MethodPost, "/restart", server, new(bool))
}

// Command runs commands on a local or remote member, and returns the replies or the first error.
// term is the leading manager's term if the commands modify anything, and otherwise 0.
func (p *peers) Command(ctx context.Context, s *state.State, d *state.Database, member *state.Member, term int64, commands [][]any) ([]string, error) {
	o := &host.Operation{Server: serverName(d.ID, member), Term: term, Commands: commands}
	var all []host.Outcome
	var err error
	if member.Machine == p.own() {
		all, err = p.host.Operate(ctx, o)
	} else {
		err = p.ask(ctx, s.Machines[member.Machine], http.MethodPost, "/operate", o, &all)
	}
	if err != nil {
		return nil, err
	}
	var texts []string
	for i, one := range all {
		if one.Error != "" {
			return nil, fmt.Errorf("%v: %s", commands[i][0], one.Error)
		}
		texts = append(texts, one.Text)
	}
	return texts, nil
}

// Reach returns why a machine cannot reach an address, or "".
func (p *peers) Reach(ctx context.Context, machine int, address string) string {
	if machine == p.own() {
		return requests.Reach(ctx, address)
	}
	text := ""
	if err := p.ask(ctx, p.cluster.Load().State().Machines[machine], http.MethodGet, "/reach?address="+url.QueryEscape(address), nil, &text); err != nil {
		return err.Error()
	}
	return text
}

// operate runs commands that modify a member, with the leading manager's term.
func (p *peers) operate(ctx context.Context, s *state.State, d *state.Database, member *state.Member, commands ...[]any) ([]string, error) {
	return p.Command(ctx, s, d, member, s.Term, commands)
}

// learn records the machine addresses that another manager reports. If any has changed, local
// servers that cannot reach their peers at the old addresses restart with the new ones.
func (p *peers) learn(all map[int]cluster.MachineAddress) {
	if c := p.cluster.Load(); c.Learn(all) {
		p.host.Wake(p.ctx, c.State(), c.Machine())
	}
}

// newer returns an error if another machine has, or may have, a newer state than s.
func (p *peers) newer(ctx context.Context, s *state.State) error {
	own, reports := p.own(), p.Look(ctx, false)
	for id, r := range reports {
		if r.Revision > s.Revision || r.Revision == s.Revision && id < own {
			return fmt.Errorf("node %d has the newest state", id)
		}
	}
	for id := range s.Machines {
		if reports[id] == nil { // Up would still be true shortly after a failure.
			return fmt.Errorf("node %d, which may have a newer state, is not responding", id)
		}
	}
	return nil
}
