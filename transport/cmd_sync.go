package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// SYNC, PSYNC and REPLCONF as Redis 7.0 speaks them: whoever sends SYNC gets an
// RDB file of the state and then the stream of what the groups do that the node leads. Such a replica is a member of
// no group, and what it acknowledges counts for no write. When the node comes to lead other groups, slots
// move or a state is replaced, the session is closed and the replica begins again.

// Sync implements SYNC.
func Sync(s *Session, _ [][]byte) { s.follow(false) }

// PSync implements PSYNC replicationid offset. What was sent before isn't kept:
// whatever the replica has, it gets the whole state.
func PSync(s *Session, args [][]byte) {
	if _, ok := parseLength(args[2]); !ok {
		s.Error(errNotInteger)
		return
	}
	s.follow(true)
}

// follow turns the session into one that follows.
func (s *Session) follow(partial bool) {
	if s.srv.opts.Source == nil {
		s.Error("ERR this server does not accept replicas")
		return
	}
	if s.feed != nil && s.feed.groups != nil {
		return // as in Redis
	}
	s.pushes.ownPushes(s.out.Proto) // messages wait behind the file from here on
	if s.rdb.backup {
		s.sendBackup(int(s.rdb.slot))
		return
	}
	if s.feed == nil {
		s.feed = &feed{s: s}
	}
	if !s.srv.opts.Router.Cluster() {
		s.srv.feeds.feedSeveral(len(s.srv.fed()) > 1)
	}
	only := s.rdb.alone
	content := s.rdbContent()
	done := s.keepWaiting()
	rdb, size, err := s.srv.opts.Source.Follow(content, func(g Group) {
		if !only {
			s.srv.feeds.join(s, g)
		}
	})
	done()
	if err != nil {
		if s.srv.feeds.mention(hostOf(s.addr), err) {
			s.srv.log.Warn("cannot create a snapshot for a replica", "client", s.addr, "reason", err)
		}
		s.stopFollowing()
		reply := "ERR Unable to perform background save"
		switch { // after these replicas keep what they have, and try again
		case errors.As(err, new(unreadableError)):
			reply = "NOMASTERLINK " + err.Error() // after any other error redis-server asks again at once
		case errors.Is(err, store.ErrLoading):
			reply = errLoading
		case errors.Is(err, store.ErrNotLeader):
			reply = errNoSource
		}
		s.Error(reply)
		s.ending = true
		return
	}
	defer rdb.Close()
	var head []byte
	offset := int64(0)
	if only {
		offset = s.srv.Replication().Offset
	} else {
		offset = s.srv.feeds.begin(s)
	}
	if partial {
		head = append(head, "+FULLRESYNC "+s.srv.opts.ReplID+" "...)
		head = strconv.AppendInt(head, offset, 10)
		head = append(head, "\r\n"...)
	}
	head = append(head, '$')
	head = strconv.AppendInt(head, size, 10)
	head = append(head, "\r\n"...)
	if !s.sendRDB(head, rdb, size) {
		s.kill()
	}
	s.publish(false)
}

// sendBackup replies to SYNC with the file of one group, and nothing follows it.
func (s *Session) sendBackup(slot int) {
	done := func() {}
	if s.rdb.patient {
		done = s.keepWaiting()
	}
	rdb, size, redirect, err := s.srv.opts.Source.Backup(slot)
	done()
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

// newlineEvery is the pause between two newlines that the client gets while its file is written.
const newlineEvery = time.Second

// keepWaiting writes what the session has replied so far, and then a newline each second until done is called: a
// replica that hears nothing for repl-timeout gives up, and would never get a large file.
//
// Source: Redis 7.0, replicationCron, which sends it to replicas that wait for a file to begin.
func (s *Session) keepWaiting() (done func()) {
	if len(s.out.Buf) > 0 {
		s.transmit(s.out.Buf) // if it fails, so does the file
		s.out.Buf = s.out.Buf[:0]
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	// Owned by the session, which writes nothing meanwhile. Stops when the connection fails, or with done, which waits.
	go func() {
		defer close(stopped)
		t := time.NewTicker(newlineEvery)
		defer t.Stop()
		for {
			select {
			case <-stop:
				return
			case <-t.C:
				if !s.transmit([]byte{'\n'}) {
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

// sendRDB writes what the session has replied so far, the head and the file.
func (s *Session) sendRDB(head []byte, rdb io.Reader, size int64) bool {
	if !s.transmit(append(append([]byte(nil), s.out.Buf...), head...)) {
		return false
	}
	s.out.Buf = s.out.Buf[:0]
	chunk := make([]byte, 64<<10)
	for left := size; left > 0; {
		n, err := rdb.Read(chunk[:min(left, int64(len(chunk)))])
		if err != nil {
			s.srv.log.Warn("cannot read the snapshot for a replica", "client", s.addr, "reason", err)
			return false
		}
		if left -= int64(n); !s.transmit(chunk[:n]) {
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
			s.rdb.reader.redis8 = s.rdb.reader.redis8 || string(value) == capaRedis8
		case "version":
			s.rdb.reader.valkey = valkeyRelease(value)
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
			return // is for replicas
		case "rdb-only":
			if !isNumber || n != 0 && n != 1 {
				s.Error("ERR value is out of range, must be between 0 and 1")
				return
			}
			s.rdb.alone = n == 1
		case "quorate-slot": // our own: SYNC sends the group of this slot, for a backup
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

// capaNewlines is our own: with it a client that wants one group's file says that it skips newlines in front of
// the reply. Those that don't know of them take them for another protocol.
const capaNewlines = "quorate-newlines"

// rdbWish is what a session wants to get, instead of everything.
type rdbWish struct {
	alone   bool // the file, without the stream
	content fsm.File
	backup  bool   // one group's file with its origin, without the stream
	slot    uint16 // of that group
	patient bool   // newlines may come before the file of one group
	reader  reader
}

// filterRDB leaves out of the file what the words don't name: nothing if there
// are none.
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

// acknowledge notes how far the replica says it has come, and what of that it has synced; -1: it doesn't say.
func (f *feeds) acknowledge(c *feed, offset, synced int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c.acked, c.synced = max(c.acked, offset), max(c.synced, synced)
	c.heard = time.Now()
}

func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
