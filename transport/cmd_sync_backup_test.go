package transport

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/test/poll"
)

// An endlessSource passes on the options of a backup, and writes it until the test ends.
type endlessSource struct {
	Source
	files chan fsm.File
	ended <-chan struct{}
}

// BackupAs implements backupSource.
func (s endlessSource) BackupAs(_ int, file fsm.File) (io.ReadCloser, int64, string, error) {
	s.files <- file
	<-s.ended
	return nil, 0, "", io.ErrClosedPipe
}

// TestAbandonedBackupIsCanceled closes the connection while the server writes a backup.
func TestAbandonedBackupIsCanceled(t *testing.T) {
	t.Parallel()
	source := endlessSource{files: make(chan fsm.File, 1), ended: t.Context().Done()}
	_, addr := startServer(t, Options{
		Router: &slotRouter{groups: []Group{newFakeGroup(fsm.Options{})}}, Source: source,
		Table: NewTable(
			&Command{Run: Sync, Spec: command.Spec{Name: "SYNC", Arity: 1, Group: "server"}},
			&Command{Run: ReplConf, Spec: command.Spec{Name: "REPLCONF", Arity: -1, Group: "server"}}),
	})
	c := dial(t, addr)
	c.do("replconf capa quorate-newlines quorate-slot 0", "+OK\r\n")
	c.send("sync")
	file := <-source.files
	if file.Canceled() {
		t.Fatal("the backup is canceled while its client waits")
	}
	c.Close()
	poll.True(t, time.Minute, "the backup is canceled", file.Canceled)
}

// TestKeepalivesNeedProgress checks that keepalives stop while nothing is written, and then resume.
func TestKeepalivesNeedProgress(t *testing.T) {
	w := &backupWatch{killed: new(atomic.Bool)}
	for range 2 {
		for i := range 2 * idleKeepalives {
			if got := w.alive(); got != (i < idleKeepalives) {
				t.Fatalf("keepalive %d after a write is sent: %v", i, got)
			}
		}
		w.beforeWrite()
	}
}
