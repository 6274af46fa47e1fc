package fsm

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/resp"
)

// This file lets a shard follow an external server: it applies that server's replication stream, as
// a Redis replica does.
//
// The position in the stream is replicated state, and changes in the same log entry as the data. A
// new primary, or this node after a crash, therefore resumes at exactly that position. If it were
// in a separate file, a crash between the two writes would repeat or skip commands.
//
// There are two internal commands:
//
//	#follow <host> <port>     or   #follow none
//	#stream <step> <id> <offset> <database> <loaded> <failed>
//
// Commands from the stream are logged as a transaction that begins with #stream. It runs only if
// <step> equals Following.Step, so an entry with an unknown outcome can safely be proposed again.
// As in Redis, only the followed server expires and evicts keys, so its commands also see keys
// whose TTL has passed.

// Following identifies the followed server and the position in its replication stream. It is
// immutable: the machine replaces it.
type Following struct {
	Host string
	Port int

	ID     string // The replication ID, or "" if nothing has arrived yet.
	Offset int64  // The replication offset that has been applied.
	DB     int    // The database that the stream has selected.

	// Loaded counts the keys loaded during a full synchronization, and is -1 once that is complete.
	// Until then, the data is not a consistent copy.
	Loaded int64
	Failed int64 // Counts the stream's commands that failed here.

	Step uint64 // A version that rises with each change.
}

// Loading reports whether a full synchronization is incomplete. f may be nil.
func (f *Following) Loading() bool { return f != nil && f.Loaded >= 0 }

// noID stands for an empty ID, noHost for no server.
const noID, noHost = "-", "none"

// words returns the position as the arguments of #stream.
func (f *Following) words() []string {
	id := f.ID
	if id == "" {
		id = noID
	}
	return []string{strconv.FormatUint(f.Step, 10), id, strconv.FormatInt(f.Offset, 10), strconv.Itoa(f.DB),
		strconv.FormatInt(f.Loaded, 10), strconv.FormatInt(f.Failed, 10)}
}

// parsePosition is the inverse of words. It leaves Host and Port unchanged.
func (f *Following) parsePosition(words []string) error {
	if len(words) != 6 {
		return errPosition
	}
	var errs [5]error
	f.Step, errs[0] = strconv.ParseUint(words[0], 10, 64)
	f.ID = words[1]
	if f.ID == noID {
		f.ID = ""
	}
	f.Offset, errs[1] = strconv.ParseInt(words[2], 10, 64)
	f.DB, errs[2] = strconv.Atoi(words[3])
	f.Loaded, errs[3] = strconv.ParseInt(words[4], 10, 64)
	f.Failed, errs[4] = strconv.ParseInt(words[5], 10, 64)
	return errors.Join(errs[:]...)
}

var errPosition = errors.New("malformed place in a stream")

// ErrHost is returned for an invalid host name.
var ErrHost = errors.New("Invalid master host")

// Follow returns the operation that makes the shard follow a server.
func Follow(host string, port int) (Op, error) {
	if host == "" || len(host) > 255 || host == noHost || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return Op{}, ErrHost
	}
	return internalOp("#follow", host, strconv.Itoa(port)), nil
}

// FollowNobody returns the operation that stops following, like REPLICAOF NO ONE.
func FollowNobody() Op { return internalOp("#follow", noHost) }

func internalOp(words ...string) Op {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	return Op{Cmd: writeNamed(strings.ToUpper(words[0])), Args: args, Slot: -1}
}

// Streamed returns the operation that runs ops and advances the position from from to to. It
// replies with an array of OK and the replies to ops, or with an error if the shard is not at from.
func Streamed(from, to *Following, ops []Op) Op {
	place := *to
	place.Step = from.Step
	first := internalOp(append([]string{"#stream"}, place.words()...)...)
	return Op{Tx: append([]Op{first}, ops...), Slot: -1}
}

// StreamStep converts a command of a replication stream to an operation. known is false if this
// server does not support it. An operation with a nil Cmd has no effect. names resolves renamed
// commands, because the stream uses the same names as clients.
func StreamStep(args [][]byte, db int, names command.Names) (op Op, known bool) {
	if own, renamed := names.Original(args[0]); renamed && own != "" {
		args[0] = []byte(own)
	}
	if len(args[0]) == 0 || args[0][0] == '#' {
		return op, false
	}
	cmd := findWrite(args)
	if cmd == nil {
		return op, CommandOf(strings.ToUpper(string(args[0]))) != nil
	}
	return Op{Cmd: cmd, Args: args, DB: db, Slot: -1}, cmd.ArityOK(len(args))
}

// Following returns the followed server and the position in its stream, or nil if there is none.
func (m *Machine) Following() *Following { return m.following }

// follow implements #follow.
func follow(c *frame) {
	host := string(c.Args[1])
	if len(c.Args) == 2 && host == noHost {
		if c.m.following.Loading() { // Discard an incomplete copy.
			for db := range c.m.ks.Databases() {
				c.flush(db)
			}
			c.m.notifyReplaced()
		}
		c.m.following = nil
		c.OK()
		return
	}
	if c.m.region.state.Has() {
		c.Error(errFollowRegions)
		return
	}
	port, err := strconv.Atoi(string(c.Args[len(c.Args)-1]))
	if len(c.Args) != 3 || err != nil {
		c.Error(call.ErrSyntax)
		return
	}
	now := Following{Loaded: -1}
	if f := c.m.following; f != nil {
		if f.Host == host && f.Port == port {
			c.OK()
			return
		}
		now = *f // The new server may be able to continue the same stream.
	}
	// The log index exceeds every earlier Step, because each increment took an entry.
	now.Host, now.Port, now.Step = host, port, c.m.index
	c.m.following = &now
	c.OK()
}

const (
	errWrongPosition = "ERR the state is at another place of the stream"
	errFollowRegions = "ERR a database with regions follows no other server"
)

// streams reports whether a transaction begins with #stream.
func streams(tx []Op) bool { return len(tx) > 0 && tx[0].Cmd != nil && tx[0].Cmd.Name == "#STREAM" }

// runStream runs a transaction from the replication stream, and advances the position.
func (m *Machine) runStream(tx []Op, reply *resp.Writer, seed *Rand) {
	words := make([]string, len(tx[0].Args)-1)
	for i := range words {
		words[i] = string(tx[0].Args[i+1])
	}
	next := Following{}
	if err := next.parsePosition(words); err != nil || m.following == nil || m.following.Step != next.Step {
		reply.Error(errWrongPosition)
		return
	}
	next.Host, next.Port, next.Step = m.following.Host, m.following.Port, next.Step+1
	// Drop all change captures (CHANGES CREATE). They would have to refuse some of the other
	// server's writes.
	if len(m.captures.all) > 0 {
		catalogKeeper{m}.commit(nil)
		m.Captures().endEntry()
	}
	// The other server has already made these writes, so the refusals for clients do not apply.
	refusal, deny := m.writeRefusal, m.deny
	m.streaming, m.writeRefusal, m.deny = true, NoRefusal, 0
	reply.Array(len(tx))
	for i := range tx {
		m.runCmd(&tx[i], reply, nil, seed)
	}
	m.streaming, m.writeRefusal, m.deny = false, refusal, deny
	m.following = &next
}

// streamed is the handler of #stream. It only replies, because runStream does the work.
func streamed(c *frame) { c.OK() }

// standing returns the write refusal that follows from the shard's role: it follows another server,
// or is in a secondary region. It applies regardless of what the primary logs.
func (m *Machine) standing() WriteRefusal {
	if m.following != nil {
		return Follows
	}
	if m.region.state.IsCopy() {
		return Elsewhere
	}
	return NoRefusal
}

func (f *Following) format() string {
	return strings.Join(append([]string{f.Host, strconv.Itoa(f.Port)}, f.words()...), " ")
}

// parseFollowing is the inverse of format. It returns nil for "".
func parseFollowing(text string) (*Following, error) {
	if text == "" {
		return nil, nil
	}
	words := strings.Fields(text)
	if len(words) < 2 {
		return nil, fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxFollowing, text)
	}
	f := &Following{Host: words[0]}
	port, err := strconv.Atoi(words[1])
	if err = errors.Join(err, f.parsePosition(words[2:])); err != nil {
		return nil, fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxFollowing, text)
	}
	f.Port = port
	return f, nil
}
