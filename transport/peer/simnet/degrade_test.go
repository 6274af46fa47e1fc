package simnet

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// transfer sends size bytes, and returns how long they took to arrive, or the error after a minute.
func transfer(from, to net.Conn, size int) (time.Duration, error) {
	start := time.Now()
	_, err := from.Write(make([]byte, size))
	err = errors.Join(err, to.SetReadDeadline(start.Add(time.Minute)))
	if err == nil {
		_, err = io.ReadFull(to, make([]byte, size))
	}
	return time.Since(start), err
}

func TestBandwidth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		here, there, _ := connect(t, n, "a", "b")
		n.SetBandwidth("a", "b", 1000)
		if took, err := transfer(here, there, 5000); err != nil || took != 5*time.Second {
			t.Errorf("the slow direction took %v, %v", took, err)
		}
		if took, err := transfer(there, here, 5000); err != nil || took != 0 {
			t.Errorf("the other direction took %v, %v", took, err)
		}
		time.AfterFunc(time.Second, func() { n.SetBandwidth("a", "b", 0) })
		if took, err := transfer(here, there, 50000); err != nil || took != time.Second {
			t.Errorf("a transfer whose limit ended took %v, %v", took, err)
		}
	})
}

func TestStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		here, there, _ := connect(t, n, "a", "b")
		n.StallAbove("a", "b", 100)
		if _, err := transfer(here, there, 100); err != nil {
			t.Errorf("a small write: %v", err)
		}
		for _, size := range []int{101, 1} {
			if took, err := transfer(here, there, size); !errors.Is(err, os.ErrDeadlineExceeded) || took != time.Minute {
				t.Errorf("%d bytes took %v, %v", size, took, err)
			}
		}
		n.StallAbove("a", "b", 0)
		if _, err := transfer(here, there, 102); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}

func TestWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		here, _, _ := connect(t, n, "a", "b")
		n.SetBuffer("a", "b", 10)
		if err := here.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		if written, err := here.Write(make([]byte, 30)); written != 10 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes, %v", written, err)
		}
	})
}
