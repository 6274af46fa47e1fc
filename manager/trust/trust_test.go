package trust

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/keycost"
	"github.com/quorate/quorate/manager/state"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func authority(t *testing.T, id string) state.Authority {
	t.Helper()
	a, err := NewAuthority(id, now)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// TestDue: a certificate is renewed when a third of its time is left, when the machine has moved, and when it isn't of this cluster.
func TestDue(t *testing.T) {
	a, c, m := authority(t, "one"), &state.Cluster{ID: "one", Name: "cluster.local"}, &state.Machine{Name: "re1", Address: "10.0.0.1"}
	text, _, err := Machine(a, c, m, now)
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range []struct {
		what string
		a    state.Authority
		m    *state.Machine
		at   time.Time
		want bool
	}{
		{"a new one", a, m, now, false}, {"after half a year", a, m, now.AddDate(0, 6, 0), false}, {"after nine months", a, m, now.AddDate(0, 9, 0), true},
		{"another address", a, &state.Machine{Address: "10.0.0.2"}, now, true}, {"another cluster", authority(t, "two"), m, now, true},
	} {
		if got := Due(text, one.a, one.m, one.at); got != one.want {
			t.Errorf("%s: %t", one.what, got)
		}
	}
	for _, bad := range []string{"", "x", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"} {
		if !Due(bad, a, m, now) {
			t.Errorf("%q is good enough", bad)
		}
	}
}

// pipe connects a client and a server with TLS, and returns what they know of the connection.
func pipe(t *testing.T, client, server *tls.Config) (c, s *tls.ConnectionState, err error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	done := make(chan *tls.ConnectionState, 1)
	go func() {
		defer close(done)
		raw, err := l.Accept()
		if err != nil {
			return
		}
		defer raw.Close()
		conn := tls.Server(raw, server)
		if conn.Handshake() == nil {
			now := conn.ConnectionState()
			conn.Write([]byte{1})
			done <- &now
			io.Copy(io.Discard, conn)
		}
	}()
	conn, err := tls.Dial("tcp", l.Addr().String(), client)
	if err != nil {
		<-done
		return nil, nil, err
	}
	defer conn.Close()
	if _, err := conn.Read(make([]byte, 1)); err != nil { // with TLS 1.3 a client hears late that it was refused
		conn.Close()
		<-done
		return nil, nil, err
	}
	state := conn.ConnectionState()
	return &state, <-done, nil
}

// TestBetween: managers of one cluster talk to each other, and to nobody else.
func TestBetween(t *testing.T) {
	config := func(id string, a state.Authority) *tls.Config {
		text, key, err := Machine(a, &state.Cluster{ID: id, Name: "cluster.local"}, &state.Machine{Address: "10.0.0.1"}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair([]byte(text), []byte(key))
		if err != nil {
			t.Fatal(err)
		}
		c, err := Between(a.Certificate, id, func() (*tls.Certificate, error) { return &pair, nil })
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	fresh := func(id string) state.Authority {
		a, err := NewAuthority(id, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	one, two := fresh("one"), fresh("one") // with the same name
	ours, theirs := config("one", one), config("one", two)
	if _, _, err := pipe(t, ours, ours); err != nil {
		t.Error(err)
	}
	if _, _, err := pipe(t, theirs, ours); err == nil {
		t.Error("a machine of another cluster is answered")
	}
	if _, _, err := pipe(t, &tls.Config{InsecureSkipVerify: true}, ours); err == nil {
		t.Error("somebody without a certificate is answered")
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(one.Certificate))
	if _, _, err := pipe(t, &tls.Config{RootCAs: roots, ServerName: "redis-12000.cluster.local"}, &tls.Config{GetCertificate: ours.GetCertificate}); err != nil {
		t.Errorf("a client of a database: %v", err)
	}
}

// TestProof: both sides prove the password over one connection. A proof is worth nothing on another one, and neither is a wrong password.
func TestProof(t *testing.T) {
	if testing.Short() {
		t.Setenv(keycost.Cheap, "yes")
	}
	stranger, err := SelfSigned(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	server := &tls.Config{Certificates: []tls.Certificate{*stranger}}
	c, s, err := pipe(t, &tls.Config{InsecureSkipVerify: true}, server)
	if err != nil {
		t.Fatal(err)
	}
	_, other, err := pipe(t, &tls.Config{InsecureSkipVerify: true}, server)
	if err != nil {
		t.Fatal(err)
	}
	login, err := NewLogin("redis123")
	if err != nil {
		t.Fatal(err)
	}
	further, err := NewLogin("another")
	if err != nil {
		t.Fatal(err)
	}
	known := func(user string) []state.Login {
		return map[string][]state.Login{"admin@redis.com": {login, further}, "bob": {further, login}}[user]
	}
	release := 0 // how many messages one side of an earlier release knows; 0: both are of this one
	seen := func(all []string) []string {
		if release > 0 {
			return all[:min(release, len(all))]
		}
		return all
	}
	prove := func(user, password string, at *tls.ConnectionState) bool {
		mine, first, err := Prove(user, password, c)
		if err != nil {
			t.Fatal(err)
		}
		theirs, err := Verify(at, known)
		if err != nil {
			t.Fatal(err)
		}
		second := theirs.Step(seen(first))
		third := mine.Step(seen(second))
		last := theirs.Step(third)
		right := mine.Right(last)
		if one := theirs.Right(); right != (one != nil) || right && one.Data != password {
			t.Errorf("%s: the client says %t, and the server %v", password, right, one)
		}
		return right
	}
	login.Data, further.Data = "redis123", "another" // by which they are told apart
	if !prove("admin@redis.com", "redis123", s) {
		t.Error("the right password is refused")
	}
	if !prove("admin@redis.com", "another", s) {
		t.Error("the other right password is refused")
	}
	if release = 1; !prove("admin@redis.com", "redis123", s) || prove("admin@redis.com", "another", s) {
		t.Error("between two releases the first password is right, and no other one")
	}
	release = 0
	if prove("admin@redis.com", "redis124", s) || prove("eve@redis.com", "redis123", s) {
		t.Error("a wrong one is accepted")
	}
	if prove("admin@redis.com", "redis123", other) {
		t.Error("a proof was passed on to another connection")
	}
	// Somebody proves his own second password beside a message of another name.
	theirs, err := Verify(s, known)
	if err != nil {
		t.Fatal(err)
	}
	_, admin, err1 := Prove("admin@redis.com", "x", c)
	bob, first, err2 := Prove("bob", "redis123", c)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	theirs.Step(bob.Step(theirs.Step([]string{admin[0], first[1]})))
	if one := theirs.Right(); one != nil || theirs.User != "admin@redis.com" {
		t.Errorf("with bob's password somebody is %s", theirs.User)
	}
	p := NewPasswords()
	for range 2 { // the second time it is remembered
		for password, want := range map[string]bool{"redis123": true, "redis12": false, "": false} {
			if right, err := p.Right("a", password, []state.Login{login}, nil); right != want || err != nil {
				t.Errorf("the password %q is judged as %t, %v", password, right, err)
			}
		}
	}
}

// TestManyGuesses: who guesses can't have requests pile up, and who was right before doesn't wait behind him.
func TestManyGuesses(t *testing.T) {
	login, err := derive("redis123", []byte("salt"), 4096)
	if err != nil {
		t.Fatal(err)
	}
	p := NewPasswords()
	judge := func(password string, want bool, busy error) {
		t.Helper()
		if right, err := p.Right("a", password, []state.Login{login}, nil); right != want || !errors.Is(err, busy) {
			t.Errorf("%s: %t, %v, want %t, %v", password, right, err, want, busy)
		}
	}
	judge("redis123", true, nil)
	for range maxWaiting {
		p.queue <- struct{}{}
	}
	judge("redis123", true, nil)
	judge("guess", false, ErrBusy)
	<-p.queue
	judge("guess", false, nil)
}

// TestEarlierLogin: a login that was made with fewer rounds stays valid, and new ones have as many as is asked for today.
func TestEarlierLogin(t *testing.T) {
	earlier, err := derive("redis123", []byte("salt"), 100_000)
	if err != nil {
		t.Fatal(err)
	}
	today, err := NewLogin("redis123")
	if err != nil || today.Iterations < 600_000 {
		t.Fatalf("%d rounds, %v", today.Iterations, err)
	}
	for _, l := range []state.Login{earlier, today} {
		if right, err := NewPasswords().Right("a", "redis123", []state.Login{l}, nil); !right || err != nil {
			t.Errorf("with %d rounds: %t, %v", l.Iterations, right, err)
		}
	}
}

// TestSameAtOnce: of many requests with the same password, as a dashboard sends them, one pays for it.
func TestSameAtOnce(t *testing.T) {
	login, err := derive("redis123", []byte("salt"), 4096)
	if err != nil {
		t.Fatal(err)
	}
	p := NewPasswords()
	p.turn <- struct{}{} // somebody's is looked at
	second := login
	second.Iterations = 5000 // so it would be wrong if it were looked at
	got := make(chan bool, 1)
	go func() { // ends with its turn
		right, err := p.Right("a", "redis123", []state.Login{second}, nil)
		got <- right && err == nil
	}()
	for len(p.queue) == 0 {
		time.Sleep(time.Millisecond)
	}
	first := NewPasswords()
	first.key = p.key
	if right, err := first.Right("a", "redis123", []state.Login{login}, nil); !right || err != nil {
		t.Fatal(right, err)
	}
	p.mu.Lock()
	p.known = first.known
	p.mu.Unlock()
	<-p.turn
	if !<-got {
		t.Error("the second one is looked at again")
	}
}
