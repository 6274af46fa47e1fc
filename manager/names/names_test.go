package names

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/ports"
)

// lookup knows a database at port 12000 with both kinds of addresses, one at 12001 with IPv4 only, and one at 12002 on many machines.
func lookup(host string) ([]net.IP, bool) {
	port, ok := Port(host)
	switch {
	case !ok && host != "":
	case port == 12000 || host == "":
		return []net.IP{net.ParseIP("10.0.0.1"), net.ParseIP("fd00::1")}, true
	case port == 12001:
		return []net.IP{net.ParseIP("10.0.0.1")}, true
	case port == 12002:
		var all []net.IP
		for i := range 200 {
			all = append(all, net.IPv4(10, 0, 1, byte(i)))
		}
		return all, true
	}
	return nil, false
}

func newServer() *Server {
	return &Server{Domain: func() string { return "cluster.local" }, Lookup: lookup, Log: hclog.NewNullLogger(), every: 10 * time.Millisecond}
}

func freePort(t *testing.T) int {
	t.Helper()
	all, err := ports.Free(2, 0)
	if err != nil {
		t.Fatal(err)
	}
	return all[1] // the first may be the one by which the package claims them, for UDP
}

// ask sends a query until it is answered, as the server may not listen yet.
func ask(t *testing.T, network, at, name string, kind uint16, size uint16) *dns.Msg {
	t.Helper()
	q := new(dns.Msg).SetQuestion(name, kind)
	if size > 0 {
		q.SetEdns0(size, false)
	}
	c := &dns.Client{Net: network, Timeout: time.Second}
	var result *dns.Msg
	poll.NoError(t, 10*time.Second, "the name server answers", func() error {
		answer, _, err := c.Exchange(q, at)
		if err == nil {
			result = answer
			return nil
		}
		return fmt.Errorf("%s at %s by %s: %v", name, at, network, err)
	})
	return result
}

// TestNames: databases have addresses, other names of the domain don't exist, and other domains aren't ours. Who gets nothing learns for how long.
func TestNames(t *testing.T) {
	at := fmt.Sprintf("127.0.0.1:%d", freePort(t))
	go newServer().Serve(t.Context(), at)
	for _, c := range []struct {
		name string
		kind uint16
		want string
	}{
		{"redis-12000.cluster.local.", dns.TypeA, "NOERROR A 10.0.0.1"},
		{"REDIS-12000.Cluster.Local.", dns.TypeAAAA, "NOERROR AAAA fd00::1"},
		{"redis-12000.cluster.local.", dns.TypeANY, "NOERROR A 10.0.0.1 AAAA fd00::1"},
		{"cluster.local.", dns.TypeA, "NOERROR A 10.0.0.1"},
		{"cluster.local.", dns.TypeSOA, "NOERROR SOA cluster.local."},
		{"redis-12001.cluster.local.", dns.TypeAAAA, "NOERROR; SOA cluster.local."},
		{"redis-12000.cluster.local.", dns.TypeTXT, "NOERROR; SOA cluster.local."},
		{"redis-12003.cluster.local.", dns.TypeA, "NXDOMAIN; SOA cluster.local."},
		{"redis-012000.cluster.local.", dns.TypeA, "NXDOMAIN; SOA cluster.local."},
		{"example.org.", dns.TypeA, "REFUSED"},
		{"notcluster.local.", dns.TypeA, "REFUSED"},
	} {
		for _, network := range []string{"udp", "tcp"} {
			m := ask(t, network, at, c.name, c.kind, 0)
			got := dns.RcodeToString[m.Rcode]
			for i, section := range [][]dns.RR{m.Answer, m.Ns} {
				if i == 1 && len(section) > 0 {
					got += ";"
				}
				for _, r := range section {
					fields := strings.Fields(r.String())
					got += " " + fields[3] + " " + fields[4]
				}
			}
			if got != c.want || m.Authoritative == (c.want == "REFUSED") {
				t.Errorf("%s %s by %s: %s, want %s (authoritative %v)", dns.TypeToString[c.kind], c.name, network, got, c.want, m.Authoritative)
			}
		}
	}
}

// TestManyMachines: what doesn't fit into a packet says so, and is whole by TCP.
func TestManyMachines(t *testing.T) {
	at := fmt.Sprintf("127.0.0.1:%d", freePort(t))
	go newServer().Serve(t.Context(), at)
	const name = "redis-12002.cluster.local."
	for size, most := range map[uint16]int{0: dns.MinMsgSize, 600: 600, 4096: maxUDPSize} {
		m := ask(t, "udp", at, name, dns.TypeA, size)
		m.Compress = true
		if !m.Truncated || m.Len() > most || len(m.Answer) == 0 {
			t.Errorf("who takes %d bytes gets %d with %d addresses, and truncated is %v", size, m.Len(), len(m.Answer), m.Truncated)
		}
	}
	if m := ask(t, "tcp", at, name, dns.TypeA, 0); m.Truncated || len(m.Answer) != 200 {
		t.Errorf("by TCP there are %d addresses, and truncated is %v", len(m.Answer), m.Truncated)
	}
}

// TestAllAddresses: without a host the server answers at each address of the machine, from that one, also where it couldn't at first or
// that comes later; and not at one that is gone.
func TestAllAddresses(t *testing.T) {
	port := freePort(t)
	taken, err := net.ListenPacket("udp", fmt.Sprintf("127.0.0.3:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	var machine atomic.Pointer[[]net.Addr]
	has := func(addresses ...string) {
		var all []net.Addr
		for _, a := range addresses {
			all = append(all, &net.IPNet{IP: net.ParseIP(a), Mask: net.CIDRMask(8, 32)})
		}
		machine.Store(&all)
	}
	has("127.0.0.2", "127.0.0.3")
	s := newServer()
	s.machine = func() ([]net.Addr, error) { return *machine.Load(), nil }
	go s.Serve(t.Context(), fmt.Sprintf(":%d", port))
	answers := func(host string) {
		t.Helper()
		// A connected socket takes answers from the address that was asked only.
		if m := ask(t, "udp", fmt.Sprintf("%s:%d", host, port), "cluster.local.", dns.TypeA, 0); len(m.Answer) != 1 {
			t.Errorf("%s answers %v", host, m)
		}
	}
	answers("127.0.0.2")
	taken.Close()
	answers("127.0.0.3")
	has("127.0.0.2", "127.0.0.4")
	answers("127.0.0.4")
	poll.NoError(t, 10*time.Second, "the address is free", func() error {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.3:%d", port))
		if err == nil {
			l.Close()
			return nil
		}
		return fmt.Errorf("an address that the machine has lost is still taken: %v", err)
	})
}

// TestBadQueries: what isn't a query is answered with an error or not at all.
func TestBadQueries(t *testing.T) {
	at := fmt.Sprintf("127.0.0.1:%d", freePort(t))
	go newServer().Serve(t.Context(), at)
	ask(t, "udp", at, "cluster.local.", dns.TypeA, 0)
	conn, err := net.Dial("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, bad := range []string{"x", "\x00\x01\x80\x00\x00\x01\x00\x00\x00\x00\x00\x00", "\x00\x02\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00",
		"\x00\x03\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x3f", "\x00\x04\x28\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x01"} {
		if _, err := conn.Write([]byte(bad)); err != nil {
			t.Fatal(err)
		}
	}
	good, err := new(dns.Msg).SetQuestion("cluster.local.", dns.TypeA).Pack()
	if err != nil {
		t.Fatal(err)
	}
	good[0], good[1] = 0, 9
	if _, err := conn.Write(good); err != nil {
		t.Fatal(err)
	}
	var refused []byte
	conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	for buf := make([]byte, 512); ; {
		n, err := conn.Read(buf)
		if err != nil {
			t.Fatalf("after bad queries good ones aren't answered: %v", err)
		}
		if buf[1] == 9 {
			break
		}
		if refused = append(refused, buf[1]); buf[3]&0xf == 0 || n < 12 {
			t.Errorf("query %d is answered without an error", buf[1])
		}
	}
	if slices.Contains(refused, 1) {
		t.Error("an answer is answered")
	}
}
