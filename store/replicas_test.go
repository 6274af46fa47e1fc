package store

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestUnaskedReplicaIsNotSilent covers a primary that resumes from a freeze. It must not refuse writes for
// min-replicas-to-write before its replicas have had their time to answer.
func TestUnaskedReplicaIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lag = 10 * time.Second
		var contacts lastContacts
		contacts.noteAsked(time.Now())
		contacts.note("b")
		if time.Sleep(2 * lag); !contacts.answeredWithin("b", lag) {
			t.Error("a replica that nobody has asked counts as silent")
		}
		contacts.excuse(2*lag - askReplicasEvery)
		if contacts.noteAsked(time.Now()); !contacts.answeredWithin("b", lag) {
			t.Error("one failed poll after the freeze makes the replica silent")
		}
		time.Sleep(lag)
		if contacts.noteAsked(time.Now()); contacts.answeredWithin("b", lag) {
			t.Error("a replica that has not answered still counts")
		}
	})
}
