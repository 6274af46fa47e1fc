package directory

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/test/poll"
)

// serve listens and has each connection handled; it returns the URL.
func serve(t *testing.T, handle func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	done := make(chan struct{})
	t.Cleanup(func() { close(done); _ = l.Close(); wg.Wait() })
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				wg.Go(func() { <-done; _ = c.Close() })
				handle(c)
				_ = c.Close()
			})
		}
	})
	return "ldap://" + l.Addr().String()
}

// silent accepts connections and says nothing.
func silent(t *testing.T) string {
	t.Helper()
	return serve(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
}

// answering answers each request by a function: its type and the name in it, to the type of the answer and what is in that.
func answering(t *testing.T, answer func(c net.Conn, id int64, request ber.Tag)) string {
	t.Helper()
	return serve(t, func(c net.Conn) {
		for {
			p, err := ber.ReadPacket(c)
			if err != nil || len(p.Children) < 2 {
				return
			}
			id, _ := p.Children[0].Value.(int64)
			answer(c, id, p.Children[1].Tag)
		}
	})
}

// message is an LDAPMessage with a result.
func message(id int64, kind ber.Tag, result int) []byte {
	p := ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSequence, nil, "")
	p.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagInteger, id, ""))
	r := ber.Encode(ber.ClassApplication, ber.TypeConstructed, kind, nil, "")
	r.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, result, ""))
	r.AppendChild(ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, "", ""))
	r.AppendChild(ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, "", ""))
	p.AppendChild(r)
	return p.Bytes()
}

// TestFaults: what a server does wrong is an error that says so, in time, and never a wrong password.
func TestFaults(t *testing.T) {
	t.Parallel()
	for want, url := range map[string]string{
		"no answer in time": silent(t),
		"EOF":               serve(t, func(c net.Conn) { _, _ = ber.ReadPacket(c) }),
		"step: password right": serve(t, func(c net.Conn) {
			_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n"+strings.Repeat(" ", 100))
		}),
		"longer than 4 MiB": serve(t, func(c net.Conn) {
			_, _ = c.Write([]byte{0x30, 0x84, 0x7f, 0xff, 0xff, 0x00, 0x04, 0x84, 0x7f, 0xff, 0xfe, 0x00}) // a text of 2 GB begins
			for b := make([]byte, 1<<16); ; {
				if _, err := c.Write(b); err != nil {
					return
				}
			}
		}),
		"Busy": answering(t, func(c net.Conn, id int64, _ ber.Tag) {
			_, _ = c.Write(message(id, ldap.ApplicationBindResponse, ldap.LDAPResultBusy))
		}),
		"invalid packet format": answering(t, func(c net.Conn, id int64, _ ber.Tag) {
			_, _ = c.Write([]byte{0x30, 0x05, 0x02, 0x01, byte(id), 0x61, 0x00})
		}),
	} {
		timeout := 20 * time.Second // of which the others need little
		if want == "no answer in time" {
			timeout = 100 * time.Millisecond
		}
		d := open(t, Config{Servers: []string{url}, UserDN: "uid=%u,dc=x", GroupAttribute: "memberOf", Timeout: timeout})
		_, err := d.Authenticate(t.Context(), "alice", "red")
		if err == nil || errors.Is(err, ErrWrong) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), url) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestSilentServerIsLeftAlone: while one server says nothing the others are asked, and only the first logins wait for it.
func TestSilentServerIsLeftAlone(t *testing.T) {
	t.Parallel()
	var asked, served atomic.Int64
	hung := serve(t, func(c net.Conn) { asked.Add(1); _, _ = io.Copy(io.Discard, c) })
	good := answering(t, func(c net.Conn, id int64, kind ber.Tag) {
		if kind == ldap.ApplicationBindRequest {
			served.Add(1)
			_, _ = c.Write(message(id, ldap.ApplicationBindResponse, ldap.LDAPResultSuccess))
		}
	})
	d := open(t, Config{Servers: []string{hung, good}, UserDN: "uid=%u,dc=x", Timeout: time.Second}) // a busy machine may need a while to answer
	const n = 50
	for i := range n {
		if _, err := d.Authenticate(t.Context(), fmt.Sprint("user", i), "red"); err != nil {
			t.Fatal(err)
		}
	}
	// Each login that waits for the silent server connects to it twice.
	if asked.Load() > 2*6 || served.Load() != n {
		t.Errorf("the silent server was asked %d times, the other %d", asked.Load(), served.Load())
	}
}

// TestStalledUser checks that other users can log in after the server has left one user's bind
// unanswered. Without a service account, that bind is the first request of the login.
func TestStalledUser(t *testing.T) {
	t.Parallel()
	url := serve(t, func(c net.Conn) {
		for {
			p, err := ber.ReadPacket(c)
			if err != nil {
				return
			}
			if id, _ := p.Children[0].Value.(int64); !bytes.Contains(p.Bytes(), []byte("stalled")) {
				_, _ = c.Write(message(id, ldap.ApplicationBindResponse, ldap.LDAPResultSuccess))
			}
		}
	})
	d := open(t, Config{Servers: []string{url}, UserDN: "uid=%u,dc=x", Timeout: 3 * time.Second})
	if _, err := d.Authenticate(t.Context(), "stalled", "red"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the stalled user gets %v, want a timeout", err)
	}
	if _, err := d.Authenticate(t.Context(), "alice", "red"); err != nil {
		t.Errorf("another user gets %v", err)
	}
}

// TestOneQuestionForMany: logins that are alike are one question, and others have a bound.
func TestOneQuestionForMany(t *testing.T) {
	t.Parallel()
	var binds, open1, most atomic.Int64
	go1 := make(chan struct{})
	url := answering(t, func(c net.Conn, id int64, kind ber.Tag) {
		if kind != ldap.ApplicationBindRequest {
			return
		}
		binds.Add(1)
		n := open1.Add(1)
		for m := most.Load(); n > m && !most.CompareAndSwap(m, n); m = most.Load() {
		}
		<-go1
		open1.Add(-1)
		_, _ = c.Write(message(id, ldap.ApplicationBindResponse, ldap.LDAPResultSuccess))
	})
	d := open(t, Config{Servers: []string{url}, UserDN: "uid=%u,dc=x", Timeout: 20 * time.Second})
	var wg sync.WaitGroup
	for i := range 100 {
		name := "same"
		if i%2 == 1 {
			name = fmt.Sprint("user", i)
		}
		wg.Go(func() {
			if _, err := d.Authenticate(t.Context(), name, "red"); err != nil {
				t.Error(err)
			}
		})
	}
	// A login that starts after the answer is a new question, so all must be waiting first.
	poll.True(t, 10*time.Second, "all logins are waiting", func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		waiting := 0
		for _, l := range d.logins {
			waiting += l.waiters
		}
		return waiting == 100
	})
	poll.NoError(t, 10*time.Second, "all connections are in use", func() error {
		if binds.Load() >= maxConns {
			return nil
		}
		return fmt.Errorf("%d logins are under way", binds.Load())
	})
	close(go1)
	wg.Wait()
	if binds.Load() != 51 || most.Load() > maxConns {
		t.Errorf("%d questions, up to %d at a time", binds.Load(), most.Load())
	}
}

// TestKeptLoginsAreBounded: neither many users nor users with many groups make the cache grow for ever, and its account of them is right.
func TestKeptLoginsAreBounded(t *testing.T) {
	t.Parallel()
	url := answering(t, func(c net.Conn, id int64, kind ber.Tag) {
		if kind == ldap.ApplicationBindRequest {
			_, _ = c.Write(message(id, ldap.ApplicationBindResponse, ldap.LDAPResultSuccess))
		}
	})
	d := open(t, Config{Servers: []string{url}, UserDN: "uid=%u,dc=x", CacheFor: time.Hour, Timeout: 20 * time.Second})
	done := make(chan struct{})
	close(done)
	long := strings.Repeat("g", 1<<20)
	for i := range 1000 {
		d.mu.Lock()
		l := &login{done: done, expires: time.Now().Add(time.Hour), groups: []string{long}}
		d.logins[d.digest(fmt.Sprint("large", i), "x")] = l
		d.size += l.size()
		d.sweepLocked(time.Now())
		d.mu.Unlock()
	}
	for i := range 20 {
		if _, err := d.Authenticate(t.Context(), fmt.Sprint("user", i), "red"); err != nil {
			t.Fatal(err)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	size := 0
	for _, l := range d.logins {
		size += l.size()
	}
	if size != d.size || size > maxGroupBytes || size < maxGroupBytes/4 {
		t.Errorf("%d bytes are kept, and %d are known", size, d.size)
	}
}
