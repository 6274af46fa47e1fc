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

// A joining machine has a member's address and an administrator's password, but no certificate.
// Both sides therefore prove that they know the password, without sending it. The proof is bound to
// the TLS connection, so neither an impostor nor a man in the middle learns the password. The new
// machine then receives the state, including the CA that signs its certificate.
//
// Another cluster also has only a password, and uses the same handshake to obtain the CAs.

// APIPort is the port of the REST API.
const APIPort = 9443

// JoinPath is the API route through which machines join.
const JoinPath = "/v1/bootstrap/join"

// ProofPath is the API route through which another cluster obtains this cluster's CAs.
const ProofPath = "/v1/cluster/proof"

// joinMessage is a handshake message in either direction. Proof is the SCRAM-SHA-256-PLUS message
// for the user's first password. Proofs covers the other passwords, and older releases ignore it.
type joinMessage struct {
	Talk    string         `json:"talk,omitempty"`
	Proof   string         `json:"proof"`
	Proofs  []string       `json:"proofs,omitempty"`
	Machine *state.Machine `json:"machine,omitempty"`
	// The newest state format that the sender knows.
	Format  int          `json:"format,omitempty"`
	ID      int          `json:"id,omitempty"`
	State   *state.State `json:"state,omitempty"`
	Trusted string       `json:"trusted,omitempty"` // This cluster's CAs, for another cluster.
}

// with returns a copy of m that carries the given SCRAM messages.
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
	at, problem := m.describe(p)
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

// introduce asks a member to admit this machine, and returns the machine's ID and the state.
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

// apiAddress returns HOST:PORT for a host, an address or a URL. The console's port serves the API
// too.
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

// prove runs the client side of the handshake. It sends the fields of last with its final message,
// and returns the response.
func prove(ctx context.Context, node, path, user, password string, last joinMessage) (*joinMessage, error) {
	// The handshake uses a single connection. The proof, not a certificate, authenticates the peer.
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
	answer, err := post(ctx, client, node, path, joinMessage{}.with(first))
	if err != nil {
		return nil, err
	}
	last.Talk = answer.Talk
	if answer, err = post(ctx, client, node, path, last.with(claim.Step(answer.messages()))); err != nil {
		return nil, err
	}
	if !claim.Right(answer.messages()) {
		return nil, impostor
	}
	return answer, nil
}

var denied = &state.Problem{Code: "access_denied", Text: "wrong user name or password, or the account is locked after failed logins"}

// post sends a handshake message and returns the response.
func post(ctx context.Context, client *http.Client, node, path string, msg *joinMessage) (*joinMessage, error) {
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
	if msg.Machine != nil { // The response contains the state.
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
