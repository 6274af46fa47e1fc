package machines

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"
)

// TestDelay checks only lower bounds on time, which hold on a machine of any speed.
func TestDelay(t *testing.T) {
	if err := DelayPossible(); err != nil {
		t.Skip(err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const oneWay = 2 * time.Millisecond
	w, err := NewDelayed(2, oneWay)
	must(err)
	t.Cleanup(func() { must(w.Close()) })
	if w.Move(0, 77) == nil {
		t.Error("a new address was accepted")
	}
	checkDelayed := func(when string) {
		t.Helper()
		if got, err := w.RoundTrip(0, 1); err != nil || got < 2*oneWay {
			t.Errorf("%s: round trip %v, %v; want at least %v", when, got, err, 2*oneWay)
		}
	}
	checkDelayed("without faults")

	var listener net.Listener
	var sender net.Conn
	must(w.Inside(1, func() (err error) { listener, err = net.Listen("tcp", w.Addrs()[1]); return err }))
	defer listener.Close()
	must(w.Inside(0, func() (err error) { sender, err = net.Dial("tcp", w.Addrs()[1]); return err }))
	defer sender.Close()
	receiver, err := listener.Accept()
	must(err)
	defer receiver.Close()
	send := func(size int, timeout time.Duration) error {
		want, got := make([]byte, size), make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(want)
		must(sender.SetDeadline(time.Now().Add(time.Minute)))
		must(receiver.SetDeadline(time.Now().Add(timeout)))
		written := make(chan error)
		go func() { _, err := sender.Write(want); written <- err }()
		_, err := io.ReadFull(receiver, got)
		if err == nil && !bytes.Equal(got, want) {
			err = errors.New("the data was corrupted")
		}
		return errors.Join(err, <-written)
	}
	must(send(2<<20, time.Minute))

	must(w.Slow(0))
	start := time.Now()
	must(send(20_000, time.Minute))
	if took := time.Since(start); took < 100*time.Millisecond {
		t.Errorf("20 kB took only %v at 1 Mbit/s", took)
	}
	must(w.Lose(0, 1, 100))
	if err := send(1, 50*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("sending over a broken link: %v, want a timeout", err)
	}
	must(w.Heal())
	checkDelayed("after Heal")

	// The test's own connections bypass the relay.
	must(ip(w.Space(1), "link set "+delayDevice+" down"))
	direct, err := net.DialTimeout("tcp", w.Addrs()[1], time.Minute)
	must(err)
	must(direct.Close())
}
