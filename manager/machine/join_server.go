package machine

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

// A joining machine has an administrator's password, but no certificate yet. Both sides therefore
// prove that they know the password, in a SCRAM exchange that is bound to the TLS connection. The
// exchange takes two HTTP requests. A trust.Trial holds its state between them, under the ID in
// joinMessage.Talk. A trust.Gate counts wrong passwords toward the user's lockout.

// joinServer is the cluster's side of the handshake in join.go. It admits machines, and proves the
// cluster's identity to other clusters.
type joinServer struct {
	*core
	up         func(machine int) bool
	gate       func(s *state.State, u *state.User, remote string) *trust.Gate
	handshakes handshakes
}

// handshakes holds the handshakes in progress until they finish or expire.
type handshakes struct {
	mu  sync.Mutex
	all map[string]*trust.Trial
}

// Limits on handshakes in progress.
const (
	maxHandshakes    = 100
	handshakeTimeout = 30 * time.Second
)

func (t *handshakes) begin(one *trust.Trial) (string, error) {
	id, err := random()
	if err != nil {
		return "", err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.all) >= maxHandshakes {
		return "", &state.Problem{Code: "busy", Text: "too many machines are joining at once", Busy: true}
	}
	if t.all == nil {
		t.all = map[string]*trust.Trial{}
	}
	t.all[id] = one
	time.AfterFunc(handshakeTimeout, func() { t.end(id) })
	return id, nil
}

func (t *handshakes) end(id string) *trust.Trial {
	t.mu.Lock()
	defer t.mu.Unlock()
	one := t.all[id]
	delete(t.all, id)
	return one
}

// Admit implements [Manager.Admit].
func (j *joinServer) Admit(ctx context.Context, remote string, secure *tls.ConnectionState, body []byte) (any, error) {
	return j.verify(remote, secure, body, func(s *state.State, u *state.User, with *state.Login, in *joinMessage) (joinMessage, error) {
		if in.Machine == nil {
			return joinMessage{}, denied
		}
		if problem := cmp.Or(mayAdmit(s, u, with), s.Admit(in.Format)); problem != nil {
			return joinMessage{}, problem
		}
		id, s, err := j.admit(ctx, u.Key(), in.Machine)
		return joinMessage{ID: id, State: s}, err
	})
}

// verify answers one message of prove. If the password is correct, the final response includes the
// result of proved.
func (j *joinServer) verify(remote string, secure *tls.ConnectionState, body []byte, proved func(*state.State, *state.User, *state.Login, *joinMessage) (joinMessage, error)) (any, error) {
	s := j.State()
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
		id, err := j.handshakes.begin(trial)
		return joinMessage{Talk: id}.with(answer), err
	}
	trial := j.handshakes.end(in.Talk)
	if trial == nil {
		return nil, denied
	}
	u := s.Cluster.User(trial.User)
	if u == nil {
		return nil, denied
	}
	gate := j.gate(s, u, remote)
	if gate.Closed(time.Now()) {
		return nil, denied
	}
	gate.Wrong(time.Now()) // Count a failure first, because many attempts may run concurrently.
	answer, right := trial.Step(in.messages()), trial.Right()
	if right == nil {
		return nil, denied
	}
	gate.Right()
	last, err := proved(s, u, right, in)
	return last.with(answer), err
}

// mayAdmit returns why an authenticated user cannot add a machine with this password, or nil.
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

// unknown returns the error for a name that is not a local user. The handshake needs a verifier
// derived from the password, which only the LDAP directory or identity provider has. Sending the
// password instead would reveal it to any impostor.
func unknown(s *state.State) *state.Problem {
	if ldap.Of(s) == nil && sso.Of(s) == nil {
		return denied
	}
	return &state.Problem{Code: denied.Code, Text: denied.Text + ". Only local users can add machines or instances, not LDAP or single sign-on users: create one with \"quorate manager user create NAME --role Admin\""}
}

// admit assigns an ID to a machine and adds a member of the system database on it. A machine that
// rejoins after losing its disk gets its old ID, and its servers restore their data from the
// others.
func (j *joinServer) admit(ctx context.Context, who string, at *state.Machine) (id int, now *state.State, err error) {
	if net.ParseIP(at.Address) == nil || state.CheckZone(at.Zone) != nil || len(at.Name) > 255 || at.Memory < 0 {
		return 0, nil, state.Invalid("config_error", "the joining machine sent an invalid description of itself")
	}
	now, err = j.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		for _, other := range s.Machines {
			if !other.Is(at) {
				continue
			}
			if j.up(other.ID) {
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

// Identify implements [Manager.Identify].
func (j *joinServer) Identify(remote string, secure *tls.ConnectionState, body []byte) (any, error) {
	return j.verify(remote, secure, body, func(s *state.State, _ *state.User, _ *state.Login, _ *joinMessage) (joinMessage, error) {
		return joinMessage{Trusted: trust.Trusted(&s.Cluster)}, nil
	})
}
