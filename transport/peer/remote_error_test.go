package peer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// transmit returns what a caller in a cluster receives when a handler returns sent.
func transmit(t *testing.T, sent error, codes bool, cluster string) (got *RemoteError) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		a := open(t, n, "a", inCluster(cluster))
		defer a.Close()
		b := open(t, n, "b", func(o *Options) {
			o.ErrorCodes = func(node string) bool { return codes && node == nodeID("a") }
		})
		defer b.Close()
		b.Handle(fail, func(context.Context, string, []byte) ([]byte, error) { return nil, sent })
		if _, err := a.Call(t.Context(), nodeID("b"), "b:17001", fail, nil); !errors.As(err, &got) {
			t.Fatalf("got %v, want a remote error", err)
		}
	})
	return got
}

// TestKnownErrors relays each error over two hops, with and without codes. It also fails if an
// error no longer has the text that older releases match.
func TestKnownErrors(t *testing.T) {
	for i, k := range knownErrors {
		if int(k.code) != i+1 {
			t.Errorf("%q has code %d, want %d", k.err, k.code, i+1)
		}
		causes := append([]error{k.err}, k.causes...)
		switch k.err {
		case ErrRelayNotDelivered, ErrRelayUnanswered:
			causes = k.causes
		case nodeerr.ErrIneligible:
			causes = []error{errors.New("Slot 5 is already busy")}
		}
		for _, cause := range causes {
			for _, hops := range [][]bool{{false, false}, {false, true}, {true, false}, {true, true}} {
				err := fmt.Errorf("shard 2: %w", cause)
				for _, codes := range hops {
					err = transmit(t, err, codes, "cluster-1")
					if !errors.Is(err, k.err) || err.Error() != "shard 2: "+cause.Error() {
						t.Errorf("codes %v: %q does not match %q", hops, err, k.err)
					}
					for _, local := range []error{ErrNotDelivered, ErrTimeout, context.Canceled} {
						if errors.Is(err, local) {
							t.Errorf("codes %v: %q matches the caller's own %q", hops, err, local)
						}
					}
					if errors.Is(Opaque(err), k.err) {
						t.Errorf("Opaque(%q) still matches", err)
					}
				}
			}
		}
	}
}

func TestCodesOverrideText(t *testing.T) {
	padding := strings.Repeat(" ", maxErrorText)
	sent := fmt.Errorf("no quorum%s%w: %w", padding, store.ErrUncertain, store.ErrClosed)
	got := transmit(t, sent, true, "cluster-1")
	if !got.Is(store.ErrUncertain) || !got.Is(store.ErrClosed) || got.Is(store.ErrNoQuorum) {
		t.Errorf("wrong matches for codes %q", got.codes)
	}
}

func TestOlderNodesGetNoCodes(t *testing.T) {
	want := RemoteError{Msg: "no quorum"}
	if got := transmit(t, store.ErrNoQuorum, false, "cluster-1"); *got != want {
		t.Errorf("an older member gets %#v", got)
	}
	if got := transmit(t, store.ErrNoQuorum, true, ""); *got != want {
		t.Errorf("a node outside the cluster gets %#v", got)
	}
}

// TestErrorFrames pins the bytes in both directions. The first frame is that of release 0.6.0.
func TestErrorFrames(t *testing.T) {
	const header = "\x01\x07\x00\x00\x00\x00\x00\x00\x00\x09"
	for want, codes := range map[string][]byte{
		"\x00\x00\x00\x14" + header + "\x01no quorum":             nil,
		"\x00\x00\x00\x16" + header + "\x03\x01\x05no quorum":     codesOf(store.ErrNoQuorum),
		"\x00\x00\x00\x17" + header + "\x03\x02\xff\x05no quorum": {255, 5}, // from a later release
	} {
		if got := appendErrorFrame(nil, 9, codeHandler, "no quorum", codes...); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
		err := decodeErrorBody([]byte(want[headerLen:]))
		if !errors.Is(err, store.ErrNoQuorum) || errors.Is(err, store.ErrClosed) {
			t.Errorf("%q is decoded as %#v", want, err)
		}
	}
	long := strings.Repeat("x", maxErrorText+1)
	for _, body := range []string{"", "\x03", "\x03\x00", "\x03\x02\x05", "\x04x", "\x03\x01\x05" + long} {
		if err := decodeErrorBody([]byte(body)); !errors.Is(err, ErrProtocol) {
			t.Errorf("%.20q: got %v, want a protocol error", body, err)
		}
	}
}
