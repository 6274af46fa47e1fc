package peer

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/transport/peer/simnet"
)

// TestCrowdOfStrangers: ten thousand connections that say nothing, from one machine and from many. Members go on, and
// new ones are let in.
func TestCrowdOfStrangers(t *testing.T) {
	for _, hosts := range []int{1, 1000} {
		t.Run(fmt.Sprint(hosts), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := simnet.New(1)
				var log logged
				m := open(t, n, far1, keys(keyA), log.option)
				b, c := open(t, n, far2, keys(keyA)), open(t, n, far3, keys(keyA))
				for _, m := range []*Mux{m, b, c} {
					defer m.Close()
				}
				register(m)
				if err := ask(b, far1, far1); err != nil {
					t.Fatal(err)
				}
				var open []net.Conn
				for i := range 10_000 {
					open = append(open, raw(t, n, fmt.Sprintf("10.1.%d.%d", i%hosts/250, i%hosts%250), far1))
					if i%1000 != 999 {
						continue
					}
					synctest.Wait()
					if got, limit := m.Connections(), 128+2; got > limit {
						t.Fatalf("%d connections, want %d at the most", got, limit)
					}
					if err := ask(b, far1, far1); err != nil {
						t.Errorf("a member that is connected: %v", err)
					}
				}
				if err := ask(c, far1, far1); err != nil {
					t.Errorf("a member that connects: %v", err)
				}
				time.Sleep(2 * refusalPeriod)
				for _, c := range open {
					c.Close()
				}
				if lines := strings.Count(log.String(), "\n"); lines == 0 || lines > 3*refusalKinds {
					t.Errorf("%d lines in the log", lines)
				}
				if m.Connections() != 2 {
					t.Errorf("%d connections are left", m.Connections())
				}
			})
		})
	}
}

// addressed is a connection between two addresses.
type addressed struct {
	net.Conn
	local, remote string
}

func (a addressed) LocalAddr() net.Addr  { return tcpAddr(a.local) }
func (a addressed) RemoteAddr() net.Addr { return tcpAddr(a.remote) }

func tcpAddr(text string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(text)) }

func TestOnThisMachine(t *testing.T) {
	for _, c := range []struct {
		local, remote string
		want          bool
	}{
		{"127.0.0.1:9121", "127.0.0.1:5000", true},
		{"10.0.0.1:9121", "10.0.0.1:5000", true}, // by the machine's address in the network
		{"10.0.0.1:9121", "10.0.0.2:5000", false},
		{"[::ffff:10.0.0.1]:9121", "10.0.0.1:5000", true},
		{"[fd00::1]:9121", "[fd00::2]:5000", false},
	} {
		if got := OnThisMachine(addressed{local: c.local, remote: c.remote}); got != c.want {
			t.Errorf("from %s to %s: %v", c.remote, c.local, got)
		}
	}
}
