// Package names answers DNS queries for databases. For example, redis-12000.cluster.local resolves
// to the client addresses of the database on port 12000. An unreachable machine is omitted within
// seconds, so clients that resolve the name again find the others.
//
// A [Server] answers for one domain, with addresses from a [Lookup] function. It refuses all other
// queries, so it cannot be used as a resolver.
package names

import (
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"
)

// Lookup resolves a name relative to the domain, such as redis-12000, or the domain itself for "".
// ok is false if the name does not exist.
type Lookup func(name string) (addresses []net.IP, ok bool)

const (
	// ttl is how many seconds an answer may be cached, including a negative one.
	ttl = 5
	// maxUDPSize limits UDP responses, because fragmented ones may be lost (RFC 9715). A client can
	// advertise a lower limit.
	maxUDPSize = 1232
)

// Server is an authoritative DNS server for one domain. It refuses queries for all others.
type Server struct {
	Domain func() string // such as cluster.local; "" while there is none
	Lookup Lookup
	Log    hclog.Logger

	machine func() ([]net.Addr, error) // replaces net.InterfaceAddrs if set
	every   time.Duration              // replaces rescanInterval if set
}

// ServeDNS implements dns.Handler.
func (s *Server) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	answer := s.answer(query)
	size := dns.MaxMsgSize
	if w.RemoteAddr().Network() == "udp" {
		size = dns.MinMsgSize
		if own := query.IsEdns0(); own != nil {
			size = min(max(size, int(own.UDPSize())), maxUDPSize)
		}
	}
	answer.Truncate(size) // sets the TC bit if needed, so that the client retries over TCP
	if err := w.WriteMsg(answer); err != nil {
		s.Log.Debug("cannot send a DNS response", "to", w.RemoteAddr(), "reason", err)
	}
}

// answer returns the answer to a query.
func (s *Server) answer(query *dns.Msg) *dns.Msg {
	m := new(dns.Msg).SetReply(query)
	m.Compress = true
	if len(query.Question) != 1 { // a packet can be shorter than its header says
		m.Rcode = dns.RcodeFormatError
		return m
	}
	if own := query.IsEdns0(); own != nil {
		m.SetEdns0(maxUDPSize, false)
		if own.Version() != 0 {
			m.Rcode = dns.RcodeBadVers
			return m
		}
	}
	if query.Opcode != dns.OpcodeQuery {
		m.Rcode = dns.RcodeNotImplemented
		return m
	}
	q, domain := query.Question[0], strings.ToLower(s.Domain())
	name := strings.TrimSuffix(strings.ToLower(q.Name), ".")
	host, inside := strings.CutSuffix(name, "."+domain)
	if domain == "" || !inside && name != domain || q.Qclass != dns.ClassINET && q.Qclass != dns.ClassANY {
		m.Rcode = dns.RcodeRefused
		return m
	}
	if name == domain {
		host = ""
	}
	m.Authoritative = true
	found, known := s.Lookup(host)
	if !known {
		m.Rcode = dns.RcodeNameError
	}
	for _, ip := range found {
		four := ip.To4()
		switch {
		case four != nil && (q.Qtype == dns.TypeA || q.Qtype == dns.TypeANY):
			m.Answer = append(m.Answer, &dns.A{Hdr: header(q.Name, dns.TypeA), A: four})
		case four == nil && (q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeANY):
			m.Answer = append(m.Answer, &dns.AAAA{Hdr: header(q.Name, dns.TypeAAAA), AAAA: ip})
		}
	}
	soa := &dns.SOA{Hdr: header(domain+".", dns.TypeSOA), Ns: domain + ".", Mbox: "hostmaster." + domain + ".", Serial: 1, Refresh: 60, Retry: 60, Expire: 60, Minttl: ttl}
	switch {
	case name == domain && q.Qtype == dns.TypeSOA:
		m.Answer = append(m.Answer, soa)
	case len(m.Answer) == 0:
		m.Ns = append(m.Ns, soa) // gives the TTL for negative caching (RFC 2308, section 3)
	}
	return m
}

func header(name string, kind uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

// Port returns the port of a database's name, such as redis-12000.
func Port(host string) (int, bool) {
	text, ok := strings.CutPrefix(host, "redis-")
	port, err := strconv.Atoi(text)
	return port, ok && err == nil && port > 0 && strconv.Itoa(port) == text
}
