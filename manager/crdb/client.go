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

// An Active-Active database accepts writes in several clusters, each of which has one instance of
// it. To create, change or delete the instances together, one cluster's manager sends the others
// HTTPS requests, called orders.
//
// This file sends orders to other clusters. An order carries a password or the database's key, so
// the receiver must be authenticated, but each cluster has its own CA and API requests do not name
// it.
//
// The receiver's certificate must come from a system CA, or from a CA that the receiver has named
// while proving that it knows the secret. It proves a password with the protocol for joining
// machines, and a key with an HMAC. Learned CAs are not persisted, so clusters can rotate them.

const (
	orderTimeout = 45 * time.Second // leaves part of a step's minute for storing the result
	maxAnswer    = 1 << 20
)

// peer is another cluster.
type peer struct {
	address     string
	login       *login // nil: authenticate with the key in the order
	authorities string // trusted CAs in PEM; "": the system's
}

// send delivers an order to an instance's cluster, and caches any learned CAs in p. ctx must have a
// deadline.
func (v *Service) send(ctx context.Context, p *peer, o *order) (*report, error) {
	path := "/v1/crdbs/" + o.CRDB.GUID + "/peer/order"
	if p.login != nil {
		path = "/v1/crdbs/" + o.CRDB.GUID + "/instance"
	}
	answer := &report{}
	err := p.post(ctx, p.verify, path, o, answer)
	if errors.Is(err, errUntrusted) {
		if p.authorities, err = v.authorities(ctx, p, o); err == nil {
			err = p.post(ctx, p.verify, path, o, answer)
		}
	}
	return answer, err
}

// authorities fetches a cluster's CAs and verifies that the cluster knows the password or the key.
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

var errUntrusted = errors.New("its certificate is not signed by a trusted CA")

// verify checks a cluster's certificate. With the cluster's own CA, it skips the host name: that CA
// signs only the cluster's machines, which may not know the name in the URL.
func (p *peer) verify(c tls.ConnectionState) error {
	host, _, _ := net.SplitHostPort(p.address) // validated by Service.check
	o := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
	if p.authorities != "" {
		o.DNSName, o.Roots = "", x509.NewCertPool()
		o.Roots.AppendCertsFromPEM([]byte(p.authorities))
	}
	for _, one := range c.PeerCertificates[1:] {
		o.Intermediates.AddCert(one)
	}
	if _, err := c.PeerCertificates[0].Verify(o); err != nil {
		return errUntrusted
	}
	return nil
}

// post sends a JSON request to a server that verify accepts. If verify is nil, it accepts any
// server and omits the password. An error response is returned as a *state.Problem.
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

// refusal converts an unexpected response to an error. It quotes only errors in a manager's format,
// because a user can point the URL at any server and must not be able to read its responses.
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

// cut reduces text from another cluster to one line of limited length.
func cut(text string, most int) string { return fmt.Sprintf("%.*s", most, events.Line(text)) }
