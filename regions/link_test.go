package regions

import (
	"crypto/tls"
	"encoding/binary"
	"net"
	"testing"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
)

const (
	testSecret = "the secret of the test's regions"
	testRegion = 7
)

// fakeNode returns the address of a node of testRegion, which answers or refuses all calls.
func fakeNode(t *testing.T, refuses bool) string {
	return listenAs(t, testRegion, func(string, []byte) ([]byte, error) {
		if refuses {
			return nil, errNotPrimary
		}
		return []byte("answer"), nil
	})
}

// listenAs returns the address of a node of region id, which passes each REGIONS CALL to call.
func listenAs(t *testing.T, id stamp.Life, call func(kind string, request []byte) ([]byte, error)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	serve := func(c redcon.Conn, cmd redcon.Command) {
		begun, ok := c.Context().(*challenge)
		switch link := string(cmd.Args[1]) == "LINK"; {
		case link && !ok:
			begun = &challenge{dialerNonce: append([]byte(nil), cmd.Args[3]...), listenerNonce: newNonce()}
			c.SetContext(begun)
			c.WriteBulk(begun.listenerNonce)
		case link:
			c.WriteBulk(binary.BigEndian.AppendUint16(begun.proof(testSecret, "called"), uint16(id)))
		default:
			if answer, err := call(string(cmd.Args[2]), cmd.Args[3]); err != nil {
				c.WriteError("ERR " + err.Error())
			} else {
				c.WriteBulk(answer)
			}
		}
	}
	go func() { _ = redcon.Serve(listener, serve, nil, nil) }() // It ends when the listener is closed.
	return listener.Addr().String()
}

// TestLinksLeaveRefusingNodes checks that calls reach the one useful node of a region, and stay there.
func TestLinksLeaveRefusingNodes(t *testing.T) {
	in, err := config.ParseArgs([]string{"--quorate-region-secret", testSecret})
	if err != nil {
		t.Fatal(err)
	}
	settings, err := config.Load(in, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	ls := newLinks(Options{Config: settings, TLS: func() *tls.Config { return nil }})
	defer ls.close()
	region := &roster.Member{ID: testRegion, Addrs: []string{fakeNode(t, true), fakeNode(t, true), fakeNode(t, false)}}
	for attempt := range 6 {
		_, err := ls.call(t.Context(), region, region.Addrs[:1], callRun, nil)
		if want := attempt >= 2; want != (err == nil) {
			t.Errorf("attempt %d: %v", attempt, err)
		}
	}
}
