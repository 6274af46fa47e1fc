package transport

import (
	"fmt"
	"io"
	"sync/atomic"

	"github.com/quorate/quorate/fsm"
)

// This file is the server's side of "quorate backup". The tool selects a shard by naming one of its
// hash slots with REPLCONF, and then sends SYNC like a Redis replica. It gets that shard's RDB
// file, but no replication stream.

// capaModules is the capability of a backup tool that reads the layouts of Redis's modules.
const capaModules = "quorate-modules"

// backupSource is Source.Backup with options. The released interface Source lacks the method.
type backupSource interface {
	BackupAs(slot int, file fsm.File) (io.ReadCloser, int64, string, error)
}

// idleKeepalives is how many newlines a backup sends while its file does not grow. After that, the
// client's timeout can detect a disk that hangs.
const idleKeepalives = 60

// A backupWatch connects the writer of a backup with the client that waits for it.
type backupWatch struct {
	killed *atomic.Bool
	idle   atomic.Int64 // Keepalives since the last write.
}

// beforeWrite implements fsm.File.Canceled.
func (w *backupWatch) beforeWrite() (canceled bool) {
	w.idle.Store(0)
	return w.killed.Load()
}

// alive is called before each keepalive.
func (w *backupWatch) alive() bool { return w.idle.Add(1) <= idleKeepalives }

// sendBackup replies to SYNC with the file of one shard, and nothing follows it.
func (s *Session) sendBackup(slot int) {
	rdb, size, redirect, err := s.createBackup(slot)
	if err != nil {
		s.srv.log.Warn("cannot create a snapshot for a backup", "client", s.addr, "reason", err)
		s.Error("ERR Unable to perform background save")
		return
	}
	if redirect != "" {
		s.Error(redirect)
		return
	}
	defer rdb.Close()
	if !s.sendRDB(fmt.Appendf(nil, "$%d\r\n", size), rdb, size) {
		s.kill()
	}
}

func (s *Session) createBackup(slot int) (rdb io.ReadCloser, size int64, redirect string, err error) {
	watch := &backupWatch{killed: &s.killed}
	if s.rdb.patient {
		defer s.keepWaiting(watch.alive)()
	}
	if source, ok := s.srv.opts.Source.(backupSource); ok {
		return source.BackupAs(slot, fsm.File{OwnLayouts: !s.rdb.modules, Canceled: watch.beforeWrite})
	}
	return s.srv.opts.Source.Backup(slot)
}
