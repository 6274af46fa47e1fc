package names

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/net/netutil"

	"github.com/quorate/quorate/internal/retry"
)

// Without a host each address of the machine has sockets of its own. One for all of them couldn't be opened where something else has the port at
// one address, as systemd-resolved has it at 127.0.0.53, and would answer from the machine's first address whichever was asked. Machines get
// and lose addresses, and other programs end, so the server keeps looking.

// looksEvery is how often it does.
const looksEvery = 5 * time.Second

// Serve answers queries that come to an address by UDP and TCP, until ctx ends. It only fails if that is no address.
func (s *Server) Serve(ctx context.Context, address string) error {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return fmt.Errorf("invalid port %.40q", text)
	}
	open, problems := map[string]*listener{}, map[string]string{}
	defer func() {
		for _, l := range open {
			l.close()
		}
	}()
	for {
		wanted := map[string]bool{address: true}
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			wanted = s.own(uint16(port))
		}
		for at, l := range open {
			if !wanted[at] || l.failed() {
				l.close()
				delete(open, at)
			}
		}
		for at := range wanted {
			if open[at] != nil {
				continue
			}
			l, err := s.listen(at)
			if err == nil {
				open[at] = l
				delete(problems, at)
				s.Log.Info("serving DNS for database names", "at", at)
			} else if problems[at] != err.Error() {
				problems[at] = err.Error()
				s.Log.Warn("cannot serve DNS for database names at one address", "at", at, "reason", err)
			}
		}
		if !retry.Sleep(ctx, cmp.Or(s.every, looksEvery)) {
			return nil
		}
	}
}

// own returns the addresses of this machine with a port. Those that only hold on one link name it, and nobody would ask there.
func (s *Server) own(port uint16) map[string]bool {
	all, list := map[string]bool{}, s.machine
	if list == nil {
		list = net.InterfaceAddrs
	}
	addresses, err := list()
	if err != nil {
		return all // it is tried again
	}
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !p.Addr().IsLinkLocalUnicast() {
			all[netip.AddrPortFrom(p.Addr().Unmap(), port).String()] = true
		}
	}
	return all
}

// mostClients is how many TCP connections an address takes at the same time. Others wait: resolvers use one for a moment.
const mostClients = 100

// listener is an address that is served.
type listener struct {
	servers []*dns.Server // for UDP and TCP
	ended   chan error    // has an element for each of them that has ended
}

func (s *Server) listen(address string) (*listener, error) {
	packets, err := net.ListenPacket("udp", address)
	if err != nil {
		return nil, err
	}
	stream, err := net.Listen("tcp", address)
	if err != nil {
		return nil, errors.Join(err, packets.Close())
	}
	l := &listener{ended: make(chan error, 2)}
	for _, one := range []*dns.Server{{PacketConn: packets, Handler: s}, {Listener: netutil.LimitListener(stream, mostClients), Handler: s}} {
		begun := make(chan struct{})
		one.NotifyStartedFunc = func() { close(begun) }
		go func() { l.ended <- one.ActivateAndServe() }() // ends with close
		select {
		case <-begun: // before that it can't be ended
			l.servers = append(l.servers, one)
		case err := <-l.ended:
			l.close()
			return nil, errors.Join(err, packets.Close(), stream.Close())
		}
	}
	return l, nil
}

// failed reports whether one of its sockets isn't served any more.
func (l *listener) failed() bool { return len(l.ended) > 0 }

func (l *listener) close() {
	for _, one := range l.servers {
		_ = one.Shutdown() // it may have ended
	}
}
