package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/transport/peer"
)

// A puppet is a member of a cluster as real nodes see it, and nothing else: it has a port for nodes, says who it is, agrees to all that Raft sends, and
// reports to the leader of the control group as often as an idle node does. It stores nothing and talks with no other puppet, so that a thousand fit into
// this process. A real node would also ask each other one who it is every twenty minutes, and have it answer a ping every two.

// The services of package node that a puppet has or uses, which are the same in all releases.
const (
	svcStatus     byte = 1
	svcHello      byte = 2
	svcFound      byte = 3
	svcRedundancy byte = 9
)

// puppets are those of one cluster.
type puppets struct {
	addrs []string // for clients, where nobody answers
	all   []*puppet
	wg    sync.WaitGroup
}

type puppet struct {
	self    slots.Node
	mux     *peer.Mux
	cluster atomic.Pointer[string]
	ctx     context.Context
	end     context.CancelFunc

	mu     sync.Mutex
	logs   map[uint32][2]uint64 // term and last index, by group
	leader string               // ID of the control group's
}

// startPuppets starts so many, each at an address of the loopback interface. Their IDs are the highest, so that real nodes vote in the control group.
func startPuppets(n int) (*puppets, error) {
	free, err := harness.FreePorts(1, 0)
	if err != nil {
		return nil, err
	}
	ps := &puppets{}
	for i := range n {
		p := &puppet{logs: map[uint32][2]uint64{}, self: slots.Node{ID: fmt.Sprintf("ffffffff%032x", i), Host: fmt.Sprintf("127.1.%d.%d", i/250, 1+i%250),
			Port: free[0], PeerPort: free[0] + harness.PeerPortOffset}}
		p.cluster.Store(new(""))
		p.ctx, p.end = context.WithCancel(context.Background())
		if p.mux, err = peer.Open(peer.Options{Addr: p.self.PeerAddr(), NodeID: p.self.ID, ClusterID: func() string { return *p.cluster.Load() }, DialTimeout: 5 * time.Second}); err != nil {
			ps.stop()
			return nil, err
		}
		p.mux.HandleInline(svcStatus, p.serveStatus)
		p.mux.Handle(svcHello, func(context.Context, string, []byte) ([]byte, error) {
			return json.Marshal(map[string]any{"node": p.self.ID, "process": p.self.ID, "cluster": *p.cluster.Load(), "level": rules.Newest, "self": p.self})
		})
		p.mux.Handle(svcFound, func(_ context.Context, _ string, req []byte) ([]byte, error) { return nil, p.found(req, &ps.wg) })
		ps.all, ps.addrs = append(ps.all, p), append(ps.addrs, net.JoinHostPort(p.self.Host, strconv.Itoa(p.self.Port)))
	}
	return ps, nil
}

// kill ends one.
func (ps *puppets) kill() { ps.all[len(ps.all)/2].close() }

func (ps *puppets) stop() {
	for _, p := range ps.all {
		p.close()
	}
	ps.wg.Wait()
}

func (p *puppet) close() {
	p.end()
	_ = p.mux.Close() // nothing is left to do about it
}

// found takes the first map. What it begins ends with the puppet.
func (p *puppet) found(text []byte, wg *sync.WaitGroup) error {
	var image slots.Image
	if err := json.Unmarshal(text, &image); err != nil || *p.cluster.Load() != "" {
		return err
	}
	p.cluster.Store(&image.Cluster)
	own := []map[string]any{}
	wg.Go(func() { p.follow(0) })
	for _, g := range image.Groups {
		for _, id := range g.Members {
			if id == p.self.ID {
				wg.Go(func() { p.follow(g.ID) })
			}
		}
		if g.Preferred == p.self.ID {
			own = append(own, map[string]any{"group": g.ID, "term": 1})
		}
	}
	real := map[string]string{}
	for id, addr := range image.Founded {
		if id[:8] != p.self.ID[:8] {
			real[id] = addr
		}
	}
	every := time.Duration(len(image.Nodes)) * 10 * time.Millisecond // node.reportsEvery
	wg.Go(func() { p.report(own, real, every) })
	return nil
}

// follow agrees to what the leader of a group sends, and to every candidate.
func (p *puppet) follow(group uint32) {
	t := p.mux.Group(group)
	t.SetHeartbeats(func(uint64, raft.ServerID) (uint64, bool) { return p.log(group)[1], true })
	for {
		select {
		case <-p.ctx.Done():
			return
		case rpc := <-t.Consumer():
			switch q := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				p.mu.Lock()
				last := max(p.logs[group][1], q.PrevLogEntry+uint64(len(q.Entries)))
				if p.logs[group] = [2]uint64{q.Term, last}; group == 0 {
					p.leader = string(q.ID)
				}
				p.mu.Unlock()
				rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: q.ProtocolVersion}, Term: q.Term, LastLog: last, Success: true}, nil)
			case *raft.RequestPreVoteRequest:
				rpc.Respond(&raft.RequestPreVoteResponse{Term: q.Term, Granted: true}, nil)
			case *raft.RequestVoteRequest:
				rpc.Respond(&raft.RequestVoteResponse{Term: q.Term, Granted: true}, nil)
			default:
				rpc.Respond(nil, fmt.Errorf("a puppet doesn't take %T", q))
			}
		}
	}
}

func (p *puppet) log(group uint32) [2]uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.logs[group]
}

func (p *puppet) serveStatus(_ string, req, dst []byte) []byte {
	if len(req) < 4 {
		return dst
	}
	log := p.log(binary.BigEndian.Uint32(req))
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, log[0]), log[1]), log[1])
}

// report says that the puppet's groups lack nothing, by the map that the leader has.
func (p *puppet) report(groups []map[string]any, real map[string]string, every time.Duration) {
	var last struct{ Version uint64 }
	for retry.Sleep(p.ctx, rand.N(every)); p.ctx.Err() == nil; {
		p.mu.Lock()
		leader, version := p.leader, last.Version
		p.mu.Unlock()
		text, err := json.Marshal(map[string]any{"version": version, "groups": groups, "level": rules.Newest, "release": "puppet", "brief": true})
		if err == nil {
			text, err = p.mux.Call(p.ctx, leader, real[leader], svcRedundancy, text)
		}
		if err != nil || json.Unmarshal(text, &last) != nil || last.Version == version {
			retry.Sleep(p.ctx, every)
		}
	}
}
