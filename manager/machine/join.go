package machine

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

// A machine that joins knows the address of a member and an administrator's password, and no certificate. So both prove the password to each
// other, without sending it, over a TLS connection that the proof is tied to: neither a machine that only claims to be a member nor one in
// between learns anything. Then the new machine gets the state, with the authority that signs its certificate.

// APIPort is where people and programs ask managers.
const APIPort = 9443

// JoinPath is the route by which machines join, on the port of the API.
const JoinPath = "/v1/bootstrap/join"

// joinMessage is what both sides send. Proof is a message of SCRAM-SHA-256-PLUS about the user's first password, and Proofs are those about the others,
// which earlier releases don't know.
type joinMessage struct {
	Talk    string         `json:"talk,omitempty"`
	Proof   string         `json:"proof"`
	Proofs  []string       `json:"proofs,omitempty"`
	Machine *state.Machine `json:"machine,omitempty"`
	Format  int            `json:"format,omitempty"` // of the state, as far as the joining machine knows them
	ID      int            `json:"id,omitempty"`
	State   *state.State   `json:"state,omitempty"`
	Trusted string         `json:"trusted,omitempty"` // for another cluster: the authorities of this one
}

// with returns the message with those of a proof, and messages gives them back.
func (m joinMessage) with(messages []string) *joinMessage {
	if len(messages) > 0 {
		m.Proof, m.Proofs = messages[0], messages[1:]
	}
	return &m
}

func (m *joinMessage) messages() []string { return append([]string{m.Proof}, m.Proofs...) }

// Join makes this machine one of a cluster, of which one of the given machines answers. It returns when that has begun; see Progress.
func (m *Manager) Join(nodes []string, user, password string, p Place) *state.Problem {
	if len(nodes) == 0 {
		return state.Invalid("config_error", "the address of a machine in the cluster is required")
	}
	at, problem := m.here(p)
	if problem != nil {
		return problem
	}
	return m.start(Joining, func(ctx context.Context) error {
		var failed error
		for _, node := range nodes {
			id, s, err := m.introduce(ctx, node, user, password, at)
			if err == nil {
				return m.enter(ctx, s, id, nil)
			}
			failed = errors.Join(failed, fmt.Errorf("%s: %w", node, err))
		}
		return failed
	})
}

// introduce has a member of the cluster take this machine in.
func (m *Manager) introduce(ctx context.Context, node, user, password string, at *state.Machine) (int, *state.State, error) {
	answer, err := prove(ctx, apiAddress(node), JoinPath, user, password, joinMessage{Machine: at, Format: state.Format})
	if err != nil {
		return 0, nil, err
	}
	if answer.State == nil || answer.State.Machines[answer.ID] == nil {
		return 0, nil, impostor
	}
	return answer.ID, answer.State, nil
}

// apiAddress returns HOST:PORT for a host, an address or a URL. The console's port serves the API too.
func apiAddress(node string) string {
	if u, err := url.Parse(node); err == nil && u.Host != "" {
		node = u.Host
	}
	if _, _, err := net.SplitHostPort(node); err != nil {
		return net.JoinHostPort(strings.Trim(node, "[]"), fmt.Sprint(APIPort))
	}
	return node
}

var impostor = &state.Problem{Code: "access_denied", Text: "the remote manager could not prove that it knows the password: check that the address belongs to your cluster"}

// prove has this machine and another one prove a password to each other. It sends last with its last message, and returns the answer to that.
func prove(ctx context.Context, node, path, user, password string, last joinMessage) (*joinMessage, error) {
	// One connection for all of it, whoever is at its other end: that is for the proof to find out.
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: 5 * time.Second}, Config: &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}}
	raw, err := d.DialContext(ctx, "tcp", node)
	if err != nil {
		return nil, &state.Problem{Code: "connect_error", Text: err.Error()}
	}
	defer raw.Close()
	conn := raw.(*tls.Conn)
	secure := conn.ConnectionState()
	claim, first, err := trust.Prove(user, password, &secure)
	if err != nil {
		return nil, err
	}
	used := false
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialTLSContext: func(context.Context, string, string) (net.Conn, error) {
		if used {
			return nil, errors.New("the connection was closed")
		}
		used = true
		return conn, nil
	}}}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	answer, err := say(ctx, client, node, path, joinMessage{}.with(first))
	if err != nil {
		return nil, err
	}
	last.Talk = answer.Talk
	if answer, err = say(ctx, client, node, path, last.with(claim.Step(answer.messages()))); err != nil {
		return nil, err
	}
	if !claim.Right(answer.messages()) {
		return nil, impostor
	}
	return answer, nil
}

var denied = &state.Problem{Code: "access_denied", Text: "wrong user name or password, or the account is locked after failed logins"}

// say sends a message and returns the answer.
func say(ctx context.Context, client *http.Client, node, path string, msg *joinMessage) (*joinMessage, error) {
	b, err := json.Marshal(msg)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+node+path, bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return nil, &state.Problem{Code: "connect_error", Text: err.Error()}
	}
	defer resp.Body.Close()
	most := int64(1 << 20)
	if msg.Machine != nil { // the answer has the state
		most = 256 << 20
	}
	b, err = io.ReadAll(io.LimitReader(resp.Body, most))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		var said struct {
			Code string `json:"error_code"`
			Text string `json:"description"`
		}
		if json.Unmarshal(b, &said) != nil || said.Text == "" {
			said.Code, said.Text = "connect_error", "the address is not a manager: it returned "+resp.Status
		}
		return nil, &state.Problem{Code: said.Code, Text: said.Text}
	}
	answer := &joinMessage{}
	if err := json.Unmarshal(b, answer); err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	return answer, nil
}

// talks are proofs that have begun, each for a short time.
type talks struct {
	mu  sync.Mutex
	all map[string]*trust.Trial
}

// Most of them at a time, and how long one may take.
const (
	maxTalks  = 100
	talkLasts = 30 * time.Second
)

func (t *talks) begin(one *trust.Trial) (string, error) {
	id, err := random()
	if err != nil {
		return "", err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.all) >= maxTalks {
		return "", &state.Problem{Code: "busy", Text: "too many machines are joining at once", Busy: true}
	}
	if t.all == nil {
		t.all = map[string]*trust.Trial{}
	}
	t.all[id] = one
	time.AfterFunc(talkLasts, func() { t.end(id) })
	return id, nil
}

func (t *talks) end(id string) *trust.Trial {
	t.mu.Lock()
	defer t.mu.Unlock()
	one := t.all[id]
	delete(t.all, id)
	return one
}

// Admit answers a message of a machine that joins.
func (m *Manager) Admit(ctx context.Context, remote string, secure *tls.ConnectionState, body []byte) (any, error) {
	return m.judge(remote, secure, body, func(s *state.State, u *state.User, with *state.Login, in *joinMessage) (joinMessage, error) {
		if in.Machine == nil {
			return joinMessage{}, denied
		}
		if problem := cmp.Or(mayAdmit(s, u, with), s.Admit(in.Format)); problem != nil {
			return joinMessage{}, problem
		}
		id, s, err := m.admit(ctx, u.Key(), in.Machine)
		return joinMessage{ID: id, State: s}, err
	})
}

// judge answers a message of prove. What proved returns goes with the last answer, if the password is right.
func (m *Manager) judge(remote string, secure *tls.ConnectionState, body []byte, proved func(*state.State, *state.User, *state.Login, *joinMessage) (joinMessage, error)) (any, error) {
	s := m.State()
	if s == nil {
		return nil, &state.Problem{Code: "config_error", Text: "the machine at that address is not in a cluster", Busy: true}
	}
	in := &joinMessage{}
	if err := json.Unmarshal(body, in); err != nil {
		return nil, state.Invalid("config_error", "invalid join request: %v", err)
	}
	if in.Talk == "" {
		trial, err := trust.Verify(secure, func(user string) []state.Login {
			if u := s.Cluster.User(user); u != nil {
				return u.Logins()
			}
			return nil
		})
		if err != nil {
			return nil, state.Invalid("connect_error", "%v", err)
		}
		answer := trial.Step(in.messages())
		if trial.User == "" {
			return nil, unknown(s)
		}
		id, err := m.talks.begin(trial)
		return joinMessage{Talk: id}.with(answer), err
	}
	trial := m.talks.end(in.Talk)
	if trial == nil {
		return nil, denied
	}
	u := s.Cluster.User(trial.User)
	if u == nil {
		return nil, denied
	}
	gate := Users{m}.gate(s, u, remote)
	if gate.Closed(time.Now()) {
		return nil, denied
	}
	gate.Wrong(time.Now()) // until it is known better: many may prove something at the same time
	answer, right := trial.Step(in.messages()), trial.Right()
	if right == nil {
		return nil, denied
	}
	gate.Right()
	last, err := proved(s, u, right, in)
	return last.with(answer), err
}

// mayAdmit returns why somebody who has proved a password can't add a machine with it, nil if he can.
func mayAdmit(s *state.State, u *state.User, with *state.Login) *state.Problem {
	rules := s.Cluster.Passwords()
	switch {
	case !s.IsAdministrator(u):
		return &state.Problem{Code: "access_denied", Text: "only administrators can add machines, and " + u.Key() + " is not an administrator"}
	case rules.Expired(with, time.Now()):
		return &state.Problem{Code: "password_expired", Text: "the password has expired: change it with \"quorate manager user password " + u.Key() + "\" on a machine of the cluster"}
	}
	return nil
}

// unknown is the answer for a name that no user of the cluster has. A proof needs what follows from the password, and only the directory or the provider has
// that; and to send them the password would show it to whoever claims to be a machine of the cluster.
func unknown(s *state.State) *state.Problem {
	if ldap.Of(s) == nil && sso.Of(s) == nil {
		return denied
	}
	return &state.Problem{Code: denied.Code, Text: denied.Text + ". Only local users can add machines or instances, not LDAP or single sign-on users: create one with \"quorate manager user create NAME --role Admin\""}
}

// admit gives a machine its number, and the system database a member there. One that joins again, as it has lost its disk, gets its number
// back: the servers that it had get their data from the others.
func (m *Manager) admit(ctx context.Context, who string, at *state.Machine) (id int, now *state.State, err error) {
	if net.ParseIP(at.Address) == nil || state.CheckZone(at.Zone) != nil || len(at.Name) > 255 || at.Memory < 0 {
		return 0, nil, state.Invalid("config_error", "the joining machine sent an invalid description of itself")
	}
	now, err = m.change(ctx, who, func(s *state.State) ([]system.Event, error) {
		for _, other := range s.Machines {
			if !other.Is(at) {
				continue
			}
			if m.peers.Up(other.ID) {
				return nil, state.Invalid("config_error", "%s belongs to node %d, which is up", at.Address, other.ID)
			}
			id = other.ID
			other.Name, other.Cores, other.Memory = at.Name, at.Cores, at.Memory
			return []system.Event{{Type: events.MachineJoined, Machine: id, Text: "again"}}, nil
		}
		if problem := s.CheckMachine(at); problem != nil {
			return nil, problem
		}
		s.Cluster.LastMachine++
		id = s.Cluster.LastMachine
		s.Machines[id] = &state.Machine{ID: id, Name: at.Name, Address: at.Address, PortOffset: at.PortOffset, External: at.External, Zone: at.Zone,
			Cores: at.Cores, Memory: at.Memory, Joined: time.Now().UTC().Truncate(time.Second)}
		s.AddMember(s.Databases[state.System], id)
		return []system.Event{{Type: events.MachineJoined, Machine: id}}, nil
	})
	return id, now, err
}
