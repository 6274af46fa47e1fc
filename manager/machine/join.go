package machine

import (
	"bytes"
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
	"time"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// A machine that joins knows the address of a member and an administrator's password, and no certificate. So both prove the password to each
// other, without sending it, over a TLS connection that the proof is tied to: neither a machine that only claims to be a member nor one in
// between learns anything. Then the new machine gets the state, with the authority that signs its certificate.

// APIPort is where people and programs ask managers.
const APIPort = 9443

// JoinPath is the route by which machines join, on the port of the API.
const JoinPath = "/v1/bootstrap/join"

// ProofPath is the route by which another cluster learns the authorities of this one.
const ProofPath = "/v1/cluster/proof"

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

// Join implements [Manager.Join].
func (m *membership) Join(nodes []string, user, password string, p Place) *state.Problem {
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
			id, s, err := introduce(ctx, node, user, password, at)
			if err == nil {
				return m.enter(ctx, s, id, nil)
			}
			failed = errors.Join(failed, fmt.Errorf("%s: %w", node, err))
		}
		return failed
	})
}

// introduce has a member of the cluster take this machine in.
func introduce(ctx context.Context, node, user, password string, at *state.Machine) (int, *state.State, error) {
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
