package machines

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

// delayDevice is the interface through which a machine reaches the others in a delayed network.
const delayDevice = "delay0"

const tunPath = "/dev/net/tun"

// MaxDelay is the longest delay that NewDelayed accepts.
const MaxDelay = time.Second

// DelayPossible returns nil if this system supports NewDelayed, and otherwise the reason.
var DelayPossible = sync.OnceValue(func() error {
	if err := Possible(); err != nil {
		// Not wrapped: callers take exec.ErrNotFound to mean that a server is not installed.
		return fmt.Errorf("a delay between nodes needs network namespaces: %v", err)
	}
	device, err := os.OpenFile(tunPath, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("a delay between nodes needs TUN devices: %w", err)
	}
	return device.Close()
})

// NewDelayed is like New, but every packet between two machines is delayed by oneWay. Packets
// between the test and a machine are not delayed. Lose, Cut and Slow apply in addition, and Heal
// keeps the delay.
func NewDelayed(n int, oneWay time.Duration) (*Network, error) {
	if oneWay <= 0 || oneWay > MaxDelay {
		return nil, fmt.Errorf("invalid delay %v: it must be positive and at most %v", oneWay, MaxDelay)
	}
	if err := DelayPossible(); err != nil {
		return nil, err
	}
	w, err := New(n)
	if err != nil {
		return nil, err
	}
	if err := w.delay(oneWay); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// delay routes the packets between machines through the relay.
func (w *Network) delay(oneWay time.Duration) (err error) {
	if w.stopRelay, err = w.startRelay(oneWay); err != nil {
		return fmt.Errorf("delay packets: %w", err)
	}
	for i, host := range w.hosts {
		commands := []string{"link set " + delayDevice + " txqueuelen 10000 up"}
		for _, peer := range w.hosts {
			if peer != host {
				// CUBIC is Linux's default. Some hosts select BBR, whose pacing would make
				// results depend on the host.
				commands = append(commands, fmt.Sprintf("route add %s dev %s src %s congctl cubic", peer, delayDevice, host))
			}
		}
		if err := ip(w.Space(i), commands...); err != nil {
			return err
		}
	}
	return nil
}

func (w *Network) delayed() bool { return w.stopRelay != nil }

// RoundTrip returns the median round-trip time of UDP packets between two machines. It fails if a
// packet is lost.
func (w *Network) RoundTrip(a, b int) (time.Duration, error) {
	var ends [2]net.PacketConn
	for k, i := range []int{a, b} {
		err := w.Inside(i, func() (err error) {
			ends[k], err = net.ListenPacket("udp4", w.hosts[i]+":0")
			return err
		})
		if err != nil {
			return 0, err
		}
		defer ends[k].Close()
	}
	const maxProbes, maxTime = 51, 250 * time.Millisecond
	var times []time.Duration
	for began := time.Now(); len(times) < 3 || len(times) < maxProbes && time.Since(began) < maxTime; {
		start := time.Now()
		for k := range ends {
			if err := probe(ends[k], ends[1-k]); err != nil {
				return 0, fmt.Errorf("measure the round trip: %w", err)
			}
		}
		times = append(times, time.Since(start))
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}

// probe sends one packet and waits for it to arrive.
func probe(from, to net.PacketConn) error {
	if err := to.SetReadDeadline(time.Now().Add(commandTimeout)); err != nil {
		return err
	}
	packet := []byte{0}
	if _, err := from.WriteTo(packet, to.LocalAddr()); err != nil {
		return err
	}
	_, _, err := to.ReadFrom(packet)
	return err
}
