package transport

import (
	"testing"

	"github.com/quorate/quorate/fsm"
)

// TestMaintNotifications: a client that has asked is notified once where to go, in front of its next reply; one that
// hasn't, or is idle, isn't.
func TestMaintNotifications(t *testing.T) {
	s, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Maintenance: func() bool { return true }})
	c, idle, other := dial(t, addr), dial(t, addr), dial(t, addr)
	c.do("client maint_notifications on", "-ERR Maintenance notifications need RESP3, see HELLO\r\n")
	for _, client := range []*client{c, idle, other} {
		client.send("client reply off", "hello 3", "client reply on")
		client.want("+OK\r\n")
	}
	c.do("client maint_notifications on moving-endpoint-type nowhere", "-ERR Unrecognized endpoint type 'nowhere'\r\n")
	c.do("client maint_notifications on colour red", "-ERR Unrecognized option 'colour'\r\n")
	c.do("client maint_notifications maybe", "-ERR syntax error\r\n")
	for _, client := range []*client{c, idle} {
		client.do("client maint_notifications on moving-endpoint-type internal-ip", "+OK\r\n")
	}
	s.maintenance.moving.Store(&moving{7, 1, [2]string{"10.0.0.1:6379", "10.0.0.1:6380"}})
	s.maintenance.notified = map[*Session]struct{}{}
	c.do("ping", ">4\r\n$6\r\nMOVING\r\n:7\r\n:1\r\n$13\r\n10.0.0.1:6379\r\n+PONG\r\n")
	c.do("ping", "+PONG\r\n")
	other.do("ping", "+PONG\r\n")
	if n := s.maintenance.waiting(); n != 1 {
		t.Errorf("%d clients were notified and are there, want 1", n)
	}
	s.maintenance.moving.Store(&moving{8, 1, [2]string{"[fd00::1]:6379", "[fd00::1]:6380"}})
	s.maintenance.notified = map[*Session]struct{}{}
	c.do("ping", ">4\r\n$6\r\nMOVING\r\n:8\r\n:1\r\n_\r\n+PONG\r\n")
}
