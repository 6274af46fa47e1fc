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

// For a wildcard address, the server binds to each local address separately. A wildcard socket
// cannot be opened if another program uses the port on one address, as systemd-resolved does on
// 127.0.0.53. It could also reply from a different address than the one queried. Addresses change
// and ports become free, so the server rescans periodically.

// rescanInterval is how often Serve updates its listeners.
const rescanInterval = 5 * time.Second

// Serve answers DNS queries over UDP and TCP until ctx ends. It fails only if address is malformed;
// failures to listen are logged and retried.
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
			wanted = s.localAddresses(uint16(port))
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
		if !retry.Sleep(ctx, cmp.Or(s.every, rescanInterval)) {
			return nil
		}
	}
}

// localAddresses returns this machine's addresses with the given port. It skips link-local
// addresses, which need a zone and which resolvers do not use.
func (s *Server) localAddresses(port uint16) map[string]bool {
	all, list := map[string]bool{}, s.machine
	if list == nil {
		list = net.InterfaceAddrs
	}
	addresses, err := list()
	if err != nil {
		return all // the next rescan retries
	}
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !p.Addr().IsLinkLocalUnicast() {
			all[netip.AddrPortFrom(p.Addr().Unmap(), port).String()] = true
		}
	}
	return all
}

// maxTCPClients limits the concurrent TCP connections per address. Further clients wait, but
// resolvers hold a connection only briefly.
const maxTCPClients = 100

// listener serves DNS on one address.
type listener struct {
	servers []*dns.Server // for UDP and TCP
	ended   chan error    // receives a value from each server that stops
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
	for _, one := range []*dns.Server{{PacketConn: packets, Handler: s}, {Listener: netutil.LimitListener(stream, maxTCPClients), Handler: s}} {
		begun := make(chan struct{})
		one.NotifyStartedFunc = func() { close(begun) }
		go func() { l.ended <- one.ActivateAndServe() }() // ends with close
		select {
		case <-begun: // Shutdown fails before the server has started
			l.servers = append(l.servers, one)
		case err := <-l.ended:
			l.close()
			return nil, errors.Join(err, packets.Close(), stream.Close())
		}
	}
	return l, nil
}

// failed reports whether the UDP or TCP server has stopped.
func (l *listener) failed() bool { return len(l.ended) > 0 }

func (l *listener) close() {
	for _, one := range l.servers {
		_ = one.Shutdown() // it may have stopped already
	}
}
