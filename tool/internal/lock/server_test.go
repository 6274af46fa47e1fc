package lock

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/tool/backup"
)

// fakeNode serves CLUSTER STATE with the given cluster ID and peer, and otherwise one raw reply.
func fakeNode(t *testing.T, cluster, peer, reply string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	serve := func(socket net.Conn) {
		defer socket.Close()
		state := fmt.Sprintf(`+{"cluster":%q,"nodes":[{"address":%q}]}`, cluster, peer)
		for in := redcon.NewReader(socket); ; {
			switch cmd, err := in.ReadCommand(); {
			case err != nil:
				return
			case string(cmd.Args[0]) == "CLUSTER":
				fmt.Fprint(socket, state, "\r\n")
			default:
				fmt.Fprint(socket, reply, "\r\n")
			}
		}
	}
	// Ends with the listener, and each connection ends with its client.
	go func() {
		for socket, err := listener.Accept(); err == nil; socket, err = listener.Accept() {
			go serve(socket)
		}
	}()
	return listener.Addr().String()
}

// TestAcquiresOnlyAtMembers checks that a discovered node is used only if it is in the same cluster.
func TestAcquiresOnlyAtMembers(t *testing.T) {
	for cluster, want := range map[string]bool{"ours": true, "unrelated": false} {
		seed := fakeNode(t, "ours", fakeNode(t, cluster, "", ":7"), "-TRYAGAIN")
		n, err := connect(t.Context(), Options{Access: backup.Access{Addr: seed, Timeout: time.Minute}})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			_, err = n.do(t.Context(), time.Minute, "LEASE", "ACQUIRE", "key", "holder", "1000")
		}
		if granted := err == nil; granted != want {
			t.Errorf("%s: granted is %v (%v), want %v", cluster, granted, err, want)
		}
		n.Close()
	}
}
