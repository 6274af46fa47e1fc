package crdb

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
)

// Whom to trust. Each cluster has an authority of its own, and requests name none. An order has a password or a key, so it only goes to a certificate of an
// authority that the system trusts, or that the other cluster has named while it proved to know that secret: a password as for a machine that joins, a key by
// a signature. Nothing of that is stored, so a cluster can replace its authority.

const (
	answersIn = 45 * time.Second // for an order: a step of a task has a minute, also to write down what came of it
	maxAnswer = 1 << 20
)

// peer is another cluster.
type peer struct {
	address     string
	login       *login // nil: the key in an order is enough
	authorities string // in PEM; "": those of the system
}

// send brings an order to the cluster of an instance. p keeps whom it has learnt to trust. ctx has a deadline.
func (v *Service) send(ctx context.Context, p *peer, o *order) (*report, error) {
	path := "/v1/crdbs/" + o.CRDB.GUID + "/peer/order"
	if p.login != nil {
		path = "/v1/crdbs/" + o.CRDB.GUID + "/instance"
	}
	answer := &report{}
	err := p.post(ctx, p.verify, path, o, answer)
	if errors.Is(err, errStranger) {
		if p.authorities, err = v.authorities(ctx, p, o); err == nil {
			err = p.post(ctx, p.verify, path, o, answer)
		}
	}
	return answer, err
}

// authorities returns those of a cluster that has proved who it is.
func (v *Service) authorities(ctx context.Context, p *peer, o *order) (string, error) {
	if p.login != nil {
		return v.Cluster.Authorities(ctx, p.address, p.login.User, p.login.Password)
	}
	var answer voucher
	asked := challenge{rand.Text()}
	if err := p.post(ctx, nil, "/v1/crdbs/"+o.CRDB.GUID+"/peer/authorities", asked, &answer); err != nil {
		return "", err
	}
	if !hmac.Equal(answer.Signature, sign(o.CRDB.Key, o.To, asked.Nonce, answer.Authorities)) {
		return "", state.Invalid("access_denied", "%s could not prove that it has instance %d", p.address, o.To)
	}
	return answer.Authorities, nil
}

var errStranger = errors.New("its certificate is not signed by a trusted CA")

// verify takes the certificate of a cluster. Its own authority signs only its machines, so any name will do then: the URL may have one that they don't know.
func (p *peer) verify(c tls.ConnectionState) error {
	host, _, _ := net.SplitHostPort(p.address) // check has seen its form
	o := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
	if p.authorities != "" {
		o.DNSName, o.Roots = "", x509.NewCertPool()
		o.Roots.AppendCertsFromPEM([]byte(p.authorities))
	}
	for _, one := range c.PeerCertificates[1:] {
		o.Intermediates.AddCert(one)
	}
	if _, err := c.PeerCertificates[0].Verify(o); err != nil {
		return errStranger
	}
	return nil
}

// post sends a request to whom verify takes; with nil to anybody, and then without a password. What a manager refuses is a *state.Problem.
func (p *peer) post(ctx context.Context, verify func(tls.ConnectionState) error, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+p.address+path, bytes.NewReader(body))
	if err != nil {
		return invalid("invalid address %s", p.address)
	}
	req.Header.Set("Content-Type", "application/json")
	if p.login != nil && verify != nil {
		req.SetBasicAuth(p.login.User, p.login.Password)
	}
	client := &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DialContext: (&net.Dialer{Timeout: 5 * time.Second}).DialContext, TLSHandshakeTimeout: 10 * time.Second, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10,
			TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, VerifyConnection: verify},
		},
	}
	resp, err := client.Do(req)
	if err != nil {
		if u := (*url.Error)(nil); errors.As(err, &u) {
			err = u.Err // the rest repeats the address
		}
		return fmt.Errorf("%s is not responding: %w", p.address, err)
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer)); err != nil {
		return fmt.Errorf("%s is not responding: %w", p.address, err)
	}
	if resp.StatusCode == http.StatusOK && json.Unmarshal(body, out) == nil {
		return nil
	}
	return p.refusal(resp.StatusCode, body)
}

// refusal returns what an answer means that isn't the one that was asked for. What others than managers say isn't shown: anybody's server can be named.
func (p *peer) refusal(status int, body []byte) error {
	var said struct {
		Code string `json:"error_code"`
		Text string `json:"description"`
	}
	later := status == http.StatusConflict || status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
	if json.Unmarshal(body, &said) != nil || said.Code == "" || said.Code == "not_found" {
		return &state.Problem{Code: "connect_error", Text: fmt.Sprintf("%s is not a manager that supports Active-Active databases: it returned status %d", p.address, status), Busy: later}
	}
	return &state.Problem{Code: cut(said.Code, 40), Text: cut(said.Text, 500), Busy: later}
}

// cut makes one short line of what another cluster says.
func cut(text string, most int) string { return fmt.Sprintf("%.*s", most, events.Line(text)) }
