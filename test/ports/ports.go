package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
)

// The distances between a node's client port and its others.
const (
	PeerOffset  = 10000 // the port for other nodes, in Quorate and in Redis Cluster
	PagesOffset = 20000 // that of its pages, by default
)

// Client ports are drawn from here: the peer ports above them stay below 32768,
// where Linux begins to hand out ports to outgoing connections. Those below pagesEnd are for nodes whose pages need one as well. The
// last one stays below the first peer port, which would look free to one process and be another's client port a moment later.
const (
	firstPort = 11000
	pagesEnd  = 32768 - PagesOffset
	lastPort  = firstPort + PeerOffset
)

// A process draws from ranges that it has claimed. To others, such as the tests of another package, the port of a server that is
// just restarting would look free.
const (
	drawnRange = 100
	pagesRange = 8
)

var drawn struct {
	sync.Mutex
	next, end int              // what is left of the last range
	taken     map[int]bool     // handed out by this process; never reused
	claims    []net.PacketConn // open as long as the process lives
}

// claim returns the first port of a range between two ports that no other process has claimed: whoever listens for UDP there has it.
// The caller holds drawn.
func claim(from, to, size int) (int, error) {
	for _, i := range rand.Perm((to - from) / size) {
		first := from + i*size
		if c, err := net.ListenPacket("udp", addr(first)); err == nil {
			drawn.claims = append(drawn.claims, c)
			return first, nil
		}
	}
	return 0, fmt.Errorf("other tests use all ports between %d and %d", from, to)
}

// Free returns n client ports that are free on 127.0.0.1 together with
// their peer ports. base 0 draws them; otherwise the ports are base,
// base+1, ... and it is an error if one of them is in use.
func Free(n, base int) ([]int, error) {
	drawn.Lock()
	defer drawn.Unlock()
	if drawn.taken == nil {
		drawn.taken = map[int]bool{}
	}
	var out []int
	for len(out) < n {
		p := base + len(out)
		if base == 0 {
			if drawn.next == drawn.end {
				first, err := claim(pagesEnd, lastPort, drawnRange)
				if err != nil {
					return nil, err
				}
				drawn.next, drawn.end = first, first+drawnRange
			}
			p = drawn.next
			drawn.next++
		}
		if base == 0 && usual(p) {
			continue
		}
		if drawn.taken[p] || !free(p) || !free(p+PeerOffset) {
			if base != 0 {
				return nil, fmt.Errorf("port %d or %d is in use", p, p+PeerOffset)
			}
			continue
		}
		drawn.taken[p] = true
		out = append(out, p)
	}
	return out, nil
}

// usual reports whether a port belongs to a server with one of the usual client ports, 6379 and 7000 and those behind them, as some tests
// start it: it may be free now.
func usual(port int) bool {
	p := port - PeerOffset
	return p >= 6379 && p < 6400 || p >= 7000 && p < 7100
}

// free reports whether a server could listen on a port. It only binds: a process that another
// goroutine is starting briefly inherits the socket, and a listening one would block the port.
func free(port int) bool {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	syscall.CloseOnExec(fd)
	defer syscall.Close(fd)
	return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) == nil &&
		syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}) == nil
}

func addr(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// Row returns the first of n client ports in a row whose pages have free ports, too, below those
// that Linux hands out to outgoing connections. Nobody else gets them.
func Row(n int) (int, error) {
	drawn.Lock()
	defer drawn.Unlock()
	if n > pagesRange {
		return 0, fmt.Errorf("%d ports in a row are too many: %d is the limit", n, pagesRange)
	}
	for {
		base, err := claim(firstPort, pagesEnd, pagesRange)
		if err != nil {
			return 0, err
		}
		all := true
		for p := base; p < base+n && all; p++ {
			all = free(p) && free(p+PeerOffset) && free(p+PagesOffset)
		}
		if all {
			return base, nil
		}
	}
}
