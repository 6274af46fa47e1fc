package peer

import (
	"net"
	"net/netip"
	"sync"
)

// strangers limits the accepted connections that have not authenticated yet. When the limit is
// exceeded, the host with the most such connections loses its oldest. A flood from a few hosts
// therefore cannot lock a member out: that would take about as many hosts as the limit. If a member
// has n handshakes in progress, limit/n flooding hosts can close some of them, but not the last
// one.
type strangers struct {
	limit int

	mu    sync.Mutex
	count uint64
	conns map[net.Conn]stranger
}

type stranger struct {
	host string
	seq  uint64 // order of arrival
}

// add registers a connection. If that exceeds the limit, it closes one and returns true.
func (s *strangers) add(c net.Conn) (closed bool) {
	s.mu.Lock()
	s.count++
	s.conns[c] = stranger{hostOf(c.RemoteAddr()), s.count}
	var oldest net.Conn
	if len(s.conns) > s.limit {
		by := map[string]int{}
		for _, o := range s.conns {
			by[o.host]++
		}
		for c, o := range s.conns {
			if oldest == nil {
				oldest = c
				continue
			}
			best := s.conns[oldest]
			if by[o.host] > by[best.host] || by[o.host] == by[best.host] && o.seq < best.seq {
				oldest = c
			}
		}
		delete(s.conns, oldest)
	}
	s.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	return oldest != nil
}

// remove unregisters a connection. It returns false if add has already evicted it.
func (s *strangers) remove(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, there := s.conns[c]
	delete(s.conns, c)
	return there
}

func (s *strangers) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// hostOf returns the host to which an address is attributed: the IPv4 address, or the IPv6 /64
// prefix, because one machine can use all addresses of such a prefix.
func hostOf(a net.Addr) string {
	p, err := netip.ParseAddrPort(a.String())
	if err != nil {
		host, _, _ := net.SplitHostPort(a.String())
		return host
	}
	ip := p.Addr().Unmap()
	if ip.Is6() {
		if net, err := ip.WithZone("").Prefix(64); err == nil {
			return net.String()
		}
	}
	return ip.String()
}
