package transport

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
)

// countingDelivery has one receiver for each MiB of a message.
type countingDelivery struct{ Delivery }

func (countingDelivery) Ordered() bool { return true }

func (countingDelivery) Publish(_ bool, _, payload []byte) int64 { return int64(len(payload) >> 20) }

func TestLargeMessages(t *testing.T) {
	srv, _ := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Delivery: countingDelivery{}})
	payload := make([]byte, 33<<20)
	for size, want := range map[int]string{17 << 20: ":17", len(payload): "-ERR The message is too large"} {
		for _, run := range []func(*Session, [][]byte){publish, spublish} {
			s := srv.detachedSession(2)
			if run(s, [][]byte{nil, []byte("news"), payload[:size]}); !strings.HasPrefix(string(s.out.Buf), want) {
				t.Errorf("%d bytes: %q", size, s.out.Buf)
			}
		}
	}
}
