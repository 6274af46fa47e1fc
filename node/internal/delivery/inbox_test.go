package delivery

import (
	"strings"
	"testing"
)

// recorder collects the payloads that an inbox delivers. Its other methods must not be called.
type recorder struct {
	Clients
	heard string
}

func (r *recorder) Listening() bool { return false }

func (r *recorder) Deliver(_ Kind, _, payload []byte) int64 {
	r.heard += string(payload)
	return 1
}

// TestRestOfEntryIsDelivered changes the primary between the messages of one entry.
func TestRestOfEntryIsDelivered(t *testing.T) {
	// In a step, a node sends the message with that number, begins a term (+) or begins a resend (>).
	for steps, want := range map[string]string{
		"a1 a2 b+ b> b1 b2 b3":             "123",
		"a1 a2 a3 b+ b> b1 b2 b3":          "123",
		"a1 a+ a> a1 a2 a3":                "123",
		"a1 b+ b> b1 b2 c+ c> c1 c2 c3":    "123",
		"a1 b+ b> b1 b2 a2 a3 b3 b4 a4 a5": "12345", // The former primary is still sending.
		"a1 lapse b+ b> b1 b2":             "1",     // The rest would follow newer messages of other shards.
	} {
		var in inbox
		clients, at := &recorder{}, Position{Group: 1, Index: 7, Time: 1}
		for step := range strings.FieldsSeq(steps) {
			switch from, what := step[:1], step[1:]; {
			case step == "lapse":
				in.lapse(clients, reasonMissed)
			case what == "+":
				in.beginTerm(at.Group, from)
			case what == ">":
				in.beginResend(at, clients)
			default:
				in.deliver(from, &message{at: at, payload: []byte(what)}, clients)
			}
		}
		if clients.heard != want {
			t.Errorf("after %s, the subscribers have heard %s, want %s", steps, clients.heard, want)
		}
	}
}
