package storage

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/datadir"
)

// Several servers can be started in one directory, as people do who try out replication: only their ports differ.
// Redis's servers share the names of their files there. Raft logs can't be shared, so the second server has
// a data directory with its port in the name.
//
// Which one is the second isn't always plain: a server whose port was changed must find its data, too. So the lock in
// quorate-data says who uses it or has used it last. Data is left to another server only if that one runs, or if this one
// and that one are known to be a master and its replica.

// Place is the data directory of a server.
type Place struct {
	Dir  string
	Lock *os.File // on it, for Options.Lock; nil: Open takes it

	made bool // the directory wasn't there before

	mu   sync.Mutex
	note placeNote // guarded by mu
}

// placeNote is what the lock's file says about who has it, a line for each word. Releases that leave the file empty may
// come and go.
type placeNote struct {
	port     int
	pid      int
	master   string // "host port" if the data is a copy of another server's
	removed  []int  // ports of servers that have used the data before
	stopping bool
}

const maxRemoved = 16

// Server is what FindPlace wants to know of the server that looks for its data.
type Server struct {
	Port   int
	Master string // "host port", from replicaof; "": none
}

// stopLimit is how long a start waits for a server that stops.
const stopLimit = time.Minute

// FindPlace returns where a server's data is or will be: in a directory shared, unless that is another server's.
func FindPlace(ctx context.Context, shared string, s Server, log hclog.Logger) (*Place, error) {
	own := shared + "-" + strconv.Itoa(s.Port)
	if _, err := os.Stat(own); err == nil {
		return &Place{Dir: own}, nil
	}
	reported := false
	for deadline := time.Now().Add(stopLimit); ; {
		p, why, err := choose(shared, own, s)
		if p != nil || err != nil {
			if p != nil && p.Dir == own {
				log.Info("using a separate directory for this server's data", "directory", own, "reason", why)
				notifyOthers(shared, log)
			}
			return p, err
		}
		if !reported {
			reported = true
			log.Info("waiting for another server to finish shutting down, because it may own this data", "directory", shared, "reason", why)
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return &Place{Dir: shared}, nil // the server ends before it opens it
		}
		if time.Now().After(deadline) {
			return &Place{Dir: shared}, nil // which says by whom it is locked
		}
	}
}

// choose decides once. No place without an error: later.
func choose(shared, own string, s Server) (p *Place, why string, err error) {
	_, err = os.Stat(shared)
	made := errors.Is(err, fs.ErrNotExist)
	lock, err := datadir.LockDir(shared)
	if err != nil && !errors.Is(err, datadir.ErrInUse) {
		return nil, "", err
	}
	note := readPlace(shared)
	if lock == nil {
		holder := fmt.Sprintf("a server on port %d uses %s", note.port, filepath.Base(shared))
		switch {
		case note.port == s.Port, note.port == 0 && time.Since(changed(shared)) > time.Second:
			return &Place{Dir: shared}, "", nil // Open will say that it is locked, unless the port is found to be taken first
		case note.port == 0, note.stopping, dying(note.pid):
			return nil, holder, nil
		case slices.Contains(note.removed, s.Port):
			return nil, "", fmt.Errorf("%s, which holds this server's previous data: stop that server, or set quorate-data-dir to another directory", holder)
		}
		return &Place{Dir: own}, holder, nil
	}
	if note.port != 0 && note.port != s.Port {
		switch {
		case slices.Contains(note.removed, s.Port): // it has been this server's
		case names(s.Master, note.port), exists(shared, s.Master):
			why = "this server is a replica of a server that keeps its data in the same dir"
		case names(note.master, s.Port):
			why = fmt.Sprintf("%s holds a copy of this server's data that belongs to a replica on port %d", filepath.Base(shared), note.port)
		}
		if why != "" {
			return &Place{Dir: own}, why, lock.Close()
		}
		note.removed = append(slices.DeleteFunc(note.removed, func(p int) bool { return p == note.port || p == s.Port }), note.port)
		note.removed = note.removed[max(len(note.removed)-maxRemoved, 0):]
	}
	if _, err := os.Stat(datadir.IdentityPath(shared)); err == nil && note.master == "" {
		s.Master = "" // clients have written to it, whatever the configuration still says
	}
	p = &Place{Dir: shared, Lock: lock, made: made, note: placeNote{port: s.Port, pid: os.Getpid(), master: s.Master, removed: note.removed}}
	if err := p.writeLocked(); err != nil {
		p.Close()
		return nil, "", err
	}
	return p, "", nil
}

// Follows notes whose copy the data is from now on, "" if it is nobody's.
func (p *Place) Follows(master string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Lock == nil || p.note.master == master {
		return nil
	}
	p.note.master = master
	return p.writeLocked()
}

// Leaves notes that the server stops: another one that is started waits for it.
func (p *Place) Leaves() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Lock == nil {
		return nil
	}
	p.note.stopping = true
	return p.writeLocked()
}

// Close gives a place back that no node has opened, without a trace of one that wasn't there before. Once a node has closed the
// lock it does nothing.
func (p *Place) Close() {
	if p.Lock == nil {
		return
	}
	if names, err := descriptors.ReadDir(p.Dir); p.made && err == nil && len(names) == 1 {
		_ = os.Remove(p.Lock.Name()) // if it stays, it harms nobody
		_ = os.Remove(p.Dir)
	}
	_ = p.Lock.Close() // the node may have done it, and nothing was written
}

func (p *Place) writeLocked() error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "port %d\npid %d\n", p.note.port, p.note.pid)
	if p.note.master != "" {
		fmt.Fprintf(&b, "replicaof %s\n", p.note.master)
	}
	for _, port := range p.note.removed {
		fmt.Fprintf(&b, "former %d\n", port)
	}
	if p.note.stopping {
		b.WriteString("stopping\n")
	}
	// The file can't be replaced, as the lock is on it. In one piece and the shorter end cut off after it: who reads it in
	// between sees lines of both, of which the first count.
	if _, err := p.Lock.WriteAt(b.Bytes(), 0); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if err := errors.Join(p.Lock.Truncate(int64(b.Len())), p.Lock.Sync()); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// readPlace returns what the lock's file in a directory says; what can't be read says nothing.
func readPlace(dir string) (n placeNote) {
	text, err := descriptors.ReadFile(filepath.Join(dir, "lock"))
	if err != nil {
		return n
	}
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		word, rest, _ := strings.Cut(lines.Text(), " ")
		number, _ := strconv.Atoi(rest)
		switch {
		case word == "port" && n.port == 0 && number > 0 && number <= 65535:
			n.port = number
		case word == "pid" && n.pid == 0:
			n.pid = number
		case word == "replicaof" && n.master == "":
			n.master = rest
		case word == "former" && len(n.removed) < maxRemoved:
			n.removed = append(n.removed, number)
		case word == "stopping":
			n.stopping = true
		}
	}
	return n
}

// changed returns when the lock's file was written last.
func changed(dir string) time.Time {
	info, err := os.Stat(filepath.Join(dir, "lock"))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// dying reports whether a process was ended and still has its files: it may take a while to give its memory back.
func dying(pid int) bool {
	line, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
	return err == nil && len(line) == 0
}

// exists reports whether a master of this machine has a data directory beside the shared one.
func exists(shared, master string) bool {
	_, port, _ := strings.Cut(master, " ")
	number, _ := strconv.Atoi(port)
	_, err := os.Stat(shared + "-" + port)
	return err == nil && names(master, number)
}

// WroteBeside reports whether a server that has its data in the same directory as this one wrote the RDB file that begins with
// head: then it is a copy, which such servers write over each other's as Redis's do.
func (fl *Files) WroteBeside(head []byte) bool {
	wrote := fsm.FileNode(bytes.NewReader(head))
	dirs, _ := filepath.Glob(filepath.Join(filepath.Dir(fl.n.Options.Dir), datadir.Name+"*")) // none if the path has brackets
	return wrote != "" && slices.ContainsFunc(dirs, func(dir string) bool {
		id, err := datadir.ReadIdentity(dir)
		return err == nil && dir != fl.n.Options.Dir && id.Node == wrote
	})
}

// names reports whether a master, "host port", is the server of this machine that has a port.
func names(master string, port int) bool {
	host, text, _ := strings.Cut(master, " ")
	if host == "" || text != strconv.Itoa(port) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return false
	}
	here, _ := net.InterfaceAddrs() // none: loopback addresses are known all the same
	return slices.ContainsFunc(ips, func(ip net.IPAddr) bool {
		return ip.IP.IsLoopback() || slices.ContainsFunc(here, func(a net.Addr) bool {
			n, ok := a.(*net.IPNet)
			return ok && n.IP.Equal(ip.IP)
		})
	})
}

// notifyOthers names directories of servers with other ports: a server whose port was changed may have its data in one.
func notifyOthers(shared string, log hclog.Logger) {
	others, _ := filepath.Glob(shared + "-*") // the pattern is good unless the path has brackets, and then nothing is reported
	if len(others) > 0 {
		log.Info("found data of servers with other ports: if you changed this server's port, set quorate-data-dir to its previous directory",
			"directories", strings.Join(others, ", "))
	}
}
