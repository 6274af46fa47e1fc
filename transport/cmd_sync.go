package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// This file implements SYNC, PSYNC and REPLCONF as in Redis 7.0. The client gets an RDB file, and
// then the command feed of the shards for which this node is the primary. Such an external replica
// belongs to no Raft group, and its acknowledgments commit no write. If that set of shards changes,
// slots migrate or a state is replaced, the session is closed and the replica starts over.

// Sync implements SYNC.
func Sync(s *Session, _ [][]byte) { s.follow(false) }

// PSync implements PSYNC replicationid offset. There is no backlog, so it always does a full sync.
func PSync(s *Session, args [][]byte) {
	if _, ok := parseLength(args[2]); !ok {
		s.Error(errNotInteger)
		return
	}
	s.follow(true)
}

// follow makes the client an external replica.
func (s *Session) follow(partial bool) {
	if s.srv.opts.Source == nil {
		s.Error("ERR this server does not accept replicas")
		return
	}
	if s.feed != nil && s.feed.groups != nil {
		return // as in Redis
	}
	if s.rdb.backup {
		s.sendBackup(int(s.rdb.slot))
		return
	}
	if s.feed == nil {
		s.feed = &feed{s: s}
	}
	s.srv.feeds.feedSeveral(s.srv.opts.Router.Cluster() || len(s.srv.fed()) > 1)
	only := s.rdb.alone
	content := s.rdbContent(partial)
	// A replica's output buffer grows until it has the file.
	content.Urgent, content.Canceled = func() bool { return !only }, s.killed.Load
	done := s.keepWaiting(func() bool { return true })
	rdb, size, err := s.srv.opts.Source.Follow(content, func(g Group) {
		if !only {
			s.srv.feeds.join(s, g)
		}
	})
	done()
	if err != nil {
		s.refuseReplica(err)
		return
	}
	defer rdb.Close()
	var (
		head   []byte
		offset int64
		unmet  error
	)
	if only {
		offset = s.srv.Replication().Offset
	} else if offset, unmet, err = s.srv.feeds.begin(s); err != nil {
		s.refuseReplica(err)
		return
	}
	if partial {
		head = append(head, "+FULLRESYNC "+s.srv.opts.ReplID+" "...)
		head = strconv.AppendInt(head, offset, 10)
		head = append(head, "\r\n"...)
	}
	if unmet != nil {
		if s.srv.feeds.mention(hostOf(s.addr), unmet) {
			s.srv.log.Warn("this replica can synchronize only if it is Quorate, not Valkey 9.0.0",
				"client", s.addr, "reason", unmet)
		}
		time.Sleep(quorateOnlyDelay)
		head = append(head, quorateOnlyLine...)
	}
	head = append(head, '$')
	head = strconv.AppendInt(head, size, 10)
	head = append(head, "\r\n"...)
	if !s.sendRDB(head, rdb, size) {
		s.kill()
	}
	s.publish(false)
}

// refuseReplica replies why there is no file, and ends the session.
func (s *Session) refuseReplica(err error) {
	if s.srv.feeds.mention(hostOf(s.addr), err) {
		s.srv.log.Warn("cannot create a snapshot for a replica", "client", s.addr, "reason", err)
	}
	s.stopFollowing()
	reply := "ERR Unable to perform background save"
	switch { // after these errors, replicas keep their data and retry
	case errors.As(err, new(unreadableError)):
		// After any other error, redis-server would retry without a delay.
		reply = "NOMASTERLINK " + err.Error()
	case errors.Is(err, store.ErrLoading):
		reply = errLoading
	case errors.Is(err, store.ErrNotLeader):
		reply = errNoSource
	}
	s.Error(reply)
	s.ending = true
}

// newlineEvery is the interval between keepalive newlines while the RDB file is created.
const newlineEvery = time.Second

// keepWaiting sends the pending replies, and then a newline every second until done is called. A
// replica disconnects after repl-timeout of silence, so it would otherwise never get a large file.
// A newline is left out if alive returns false.
//
// Source: replicationCron in Redis 7.0.
func (s *Session) keepWaiting(alive func() bool) (done func()) {
	s.out.beginStream()
	stop, stopped := make(chan struct{}), make(chan struct{})
	// Owned by the session, which writes nothing meanwhile. Stops when the connection fails, or
	// with done, which waits.
	go func() {
		defer close(stopped)
		t := time.NewTicker(newlineEvery)
		defer t.Stop()
		for {
			select {
			case <-stop:
				return
			case <-t.C:
				if alive() && !s.out.queue.stream([]byte{'\n'}) {
					s.kill()
					return
				}
			}
		}
	}()
	return func() {
		close(stop)
		<-stopped
	}
}

// sendRDB sends the pending replies, head and the file.
func (s *Session) sendRDB(head []byte, rdb io.Reader, size int64) bool {
	if s.out.beginStream(); !s.out.queue.stream(head) {
		return false
	}
	chunk := make([]byte, 64<<10)
	for left := size; left > 0; {
		n, err := rdb.Read(chunk[:min(left, int64(len(chunk)))])
		if err != nil {
			s.srv.log.Warn("cannot read the snapshot for a replica", "client", s.addr, "reason", err)
			return false
		}
		if left -= int64(n); !s.out.queue.stream(chunk[:n]) {
			return false
		}
	}
	return true
}

func (s *Session) stopFollowing() {
	if s.feed != nil {
		s.srv.feeds.leave(s)
		s.feed = nil
	}
}

// follows reports whether the session gets the stream.
func (s *Session) follows() bool { return s.feed != nil && s.feed.groups != nil }

// ReplConf implements REPLCONF option value [option value ...].
func ReplConf(s *Session, args [][]byte) {
	if len(args)%2 == 0 {
		s.Error(errSyntax)
		return
	}
	if s.srv.opts.Admit != nil && len(args) == 5 && bytes.EqualFold(args[1], []byte("quorate-node")) {
		s.admitNode(args[2], args[3], args[4])
		return
	}
	if s.srv.opts.Missed != nil && len(args) == 3 && bytes.EqualFold(args[1], []byte("quorate-missed")) {
		s.isMissed(string(args[2]))
		return
	}
	for i := 1; i < len(args); i += 2 {
		option, value := string(bytes.ToLower(args[i])), args[i+1]
		n, isNumber := parseLength(value)
		switch option {
		case "listening-port":
			if !isNumber {
				s.Error(errNotInteger)
				return
			}
			s.replicaPort(int(n))
		case "capa":
			// Every replica gets the file in a form that it understands.
			s.rdb.patient = s.rdb.patient || string(value) == capaNewlines
			s.rdb.modules = s.rdb.modules || string(value) == capaModules
			s.rdb.reader.redis8 = s.rdb.reader.redis8 || string(value) == capaRedis8
			s.rdb.reader.quorate = s.rdb.reader.quorate || string(value) == capaQuorate
		case "version":
			s.rdb.reader.valkey = valkeyRelease(value)
			s.rdb.reader.maybeQuorate = string(value) == sharedVersion
		case "ip-address":
			// INFO shows where the connection comes from.
		case "ack":
			if isNumber && s.follows() {
				synced := int64(-1)
				if len(args) > i+3 && equalFold(args[i+2], "FACK") {
					if n, ok := parseLength(args[i+3]); ok {
						synced = n
					}
				}
				s.srv.feeds.acknowledge(s.feed, n, synced)
			}
			return // without a reply
		case "getack":
			return // only replicas answer it
		case "rdb-only":
			if !isNumber || n != 0 && n != 1 {
				s.Error("ERR value is out of range, must be between 0 and 1")
				return
			}
			s.rdb.alone = n == 1
		case "quorate-slot": // an extension: SYNC sends this slot's shard, for a backup
			if !isNumber || n < 0 || n >= hashslot.Count {
				s.Error("ERR Invalid slot")
				return
			}
			s.rdb.backup, s.rdb.slot = true, uint16(n)
		case "rdb-filter-only":
			if problem := s.rdb.filterRDB(value); problem != "" {
				s.Error(problem)
				return
			}
		default:
			s.Error("ERR Unrecognized REPLCONF option: " + string(args[i]))
			return
		}
	}
	s.OK()
}

// capaNewlines is an extension with which a backup client declares that it skips newlines before
// the reply. Other clients would mistake them for a different protocol.
const capaNewlines = "quorate-newlines"

// rdbWish holds the REPLCONF options that determine what SYNC sends.
type rdbWish struct {
	alone   bool // the file, without the stream
	content fsm.File
	backup  bool   // one shard's file with its origin, without the stream
	slot    uint16 // a slot of that shard
	patient bool   // newlines may come before the file of one shard
	modules bool   // see capaModules
	reader  reader
}

// filterRDB restricts the file to the content that words names. Without words, the file is
// complete.
func (w *rdbWish) filterRDB(words []byte) (problem string) {
	content := fsm.File{}
	fields := bytes.Fields(words)
	content.NoKeys, content.NoFunctions = len(fields) > 0, len(fields) > 0
	for _, word := range fields {
		if !bytes.EqualFold(word, []byte("functions")) {
			return "ERR Unsupported rdb-filter-only option: " + string(word)
		}
		content.NoFunctions = false
	}
	w.content = content
	return ""
}

func (s *Session) replicaPort(port int) {
	if s.feed == nil {
		s.feed = &feed{s: s}
	}
	s.srv.feeds.setPort(s.feed, port)
}

func (f *feeds) setPort(c *feed, port int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c.port = port
}

// acknowledge records the offsets that a replica has processed and synced. synced is -1 if the
// replica did not report it.
func (f *feeds) acknowledge(c *feed, offset, synced int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.can.maybeQuorate && offset == 0 && c.acked > 0 {
		c.can.allTypes = true // Valkey starts at the offset of its file. See replica_guard.go.
	}
	c.acked, c.synced = max(c.acked, offset), max(c.synced, synced)
	c.heard = time.Now()
}

func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
