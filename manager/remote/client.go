package remote

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/manager/local"
)

// The client reaches the local manager through a Unix socket that only its owner can open, so
// neither side needs credentials. Over HTTPS, it verifies the manager's certificate (see rootCAs)
// unless --insecure is given. Trust on first use, as in SSH, would be unsafe because the first
// request already carries an administrator's password.

// Access holds the address of a manager and the credentials for it.
type Access struct {
	Server         string // such as https://10.0.0.1:9443; "" means the local manager in Dir
	Dir            string
	User, Password string
	CAFile         string
	Insecure       bool // skip certificate verification
}

// Port is the default port of the REST API.
const Port = "9443"

// Client sends requests to one manager.
type Client struct {
	http           *http.Client
	base           string
	user, password string
	where          string       // names the manager in error messages
	viaSocket      bool         // connects through the local Unix socket
	lastChange     atomic.Value // json.RawMessage; see LastChange
}

// LastChange returns the response to the last successful request other than a GET. It returns an
// empty object if there was no such request, or if the response was not a JSON object.
func (c *Client) LastChange() json.RawMessage {
	if body, _ := c.lastChange.Load().(json.RawMessage); json.Valid(body) && body[0] == '{' {
		return body
	}
	return json.RawMessage("{}")
}

// Open returns a client, which connects when it is used.
func Open(a Access) (*Client, error) {
	c := &Client{}
	transport := &http.Transport{TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: time.Minute}
	c.http = &http.Client{Transport: transport, Timeout: time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if a.Server == "" {
		c.base, c.where, c.viaSocket = "http://manager", "the manager in "+a.Dir, true
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", local.Path(a.Dir))
		}
		return c, nil
	}
	u, err := server(a.Server)
	if err != nil {
		return nil, err
	}
	c.base, c.where, c.user, c.password = u, u, a.User, a.Password
	transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: a.Insecure}
	transport.DialContext = (&net.Dialer{Timeout: 5 * time.Second}).DialContext
	if !a.Insecure {
		transport.TLSClientConfig.RootCAs, err = rootCAs(a)
	}
	return c, err
}

// server turns a manager's address into a base URL, adding https:// and the port if missing.
func server(text string) (string, error) {
	if !strings.Contains(text, "://") {
		if ip := net.ParseIP(text); ip != nil && ip.To4() == nil {
			text = "[" + text + "]"
		}
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" || u.User != nil {
		return "", errors.New("--server must have the form https://HOST:9443")
	}
	return "https://" + net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), Port)), nil
}

// rootCAs returns the trusted CAs: only those in a.CAFile if it is set, and otherwise the system's
// CAs plus the local cluster's ca.pem, if readable.
func rootCAs(a Access) (*x509.CertPool, error) {
	pool, err := x509.SystemCertPool()
	if err != nil || a.CAFile != "" {
		pool = x509.NewCertPool()
	}
	text, err := os.ReadFile(cmp.Or(a.CAFile, filepath.Join(a.Dir, "ca.pem")))
	switch {
	case err != nil && a.CAFile != "":
		return nil, fmt.Errorf("--cacert: %w", err)
	case err == nil && !pool.AppendCertsFromPEM(text) && a.CAFile != "":
		return nil, fmt.Errorf("--cacert: no certificate found in %s", a.CAFile)
	}
	return pool, nil
}

// maxResponse limits a response body. It is enough for the event log or thousands of databases.
const maxResponse = 256 << 20

// Ask sends a request with in as its JSON body, and decodes the response into out. Either may be
// nil. An error response from the manager is returned as a *Refusal.
func (c *Client) Ask(ctx context.Context, method, path string, in, out any) error {
	return c.ask(ctx, method, path, nil, in, out)
}

func (c *Client) ask(ctx context.Context, method, path string, header http.Header, in, out any) error {
	_, err := c.exchange(ctx, method, path, header, in, out)
	return err
}

// maxUpdateAttempts bounds how often update starts again after a concurrent change.
const maxUpdateAttempts = 20

// update reads a resource and writes the fields that change derives from it. If-Match keeps it from
// overwriting a concurrent change, except on managers of earlier releases, which send no ETag.
func update[T any](ctx context.Context, c *Client, path string, change func(current T) map[string]any) error {
	for attempt := 1; ; attempt++ {
		var current T
		etag, err := c.exchange(ctx, http.MethodGet, path, nil, nil, &current)
		if err != nil {
			return err
		}
		header := http.Header{}
		if etag != "" {
			header.Set("If-Match", etag)
		}
		err = c.ask(ctx, http.MethodPut, path, header, change(current), nil)
		if r := new(Refusal); !errors.As(err, &r) || r.Status != http.StatusPreconditionFailed || attempt == maxUpdateAttempts {
			return err
		}
	}
}

// exchange sends a request like Ask, and returns the ETag of the response.
func (c *Client) exchange(ctx context.Context, method, path string, header http.Header, in, out any) (string, error) {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return "", err
		}
		body = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, body)
	if err != nil {
		return "", err
	}
	maps.Copy(req.Header, header)
	req.Header.Set("Accept", "application/json")
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.user != "" {
		req.SetBasicAuth(c.user, c.password)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return "", c.unreached(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return "", c.unreached(err)
	}
	if resp.StatusCode != http.StatusOK {
		return "", refused(c, resp, b)
	}
	if method != http.MethodGet {
		c.lastChange.Store(json.RawMessage(bytes.TrimSpace(b)))
	}
	if out == nil {
		return resp.Header.Get("ETag"), nil
	}
	if err := json.Unmarshal(b, out); err != nil {
		return "", fmt.Errorf("%s sent a response that is not from a manager: %w", c.where, err)
	}
	return resp.Header.Get("ETag"), nil
}
