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

// Users who try out replication often start several servers in one directory, with different ports.
// Redis servers then share their file names. Raft logs cannot be shared, so the second server uses
// a data directory with its port in the name.
//
// A different port does not always mean a different server, because a server whose port was changed
// must still find its data. The lock file in quorate-data therefore records its current or last
// user. A server leaves the data to another one only if that one is running, or if the two are
// known to be a primary and its replica.

// Place is the data directory of a server.
type Place struct {
	Dir  string
	Lock *os.File // For Options.Lock. If nil, node.Open locks Dir.

	made bool // Whether the directory was newly created.

	mu   sync.Mutex
	note lockFileInfo // Guarded by mu.
}

// lockFileInfo is the content of the lock file, one line per field. Older releases, which leave the
// file empty, may use the directory in between.
type lockFileInfo struct {
	port        int
	pid         int
	master      string // The primary's "host port", if the data is a replica.
	formerPorts []int  // Ports of servers that have used the data before.
	stopping    bool
}

const maxFormerPorts = 16

// Server describes the server whose data FindPlace looks for.
type Server struct {
	Port   int
	Master string // The "host port" from replicaof, or "".
}

// stopLimit is how long startup waits for another server to shut down.
const stopLimit = time.Minute

// FindPlace chooses a server's data directory. It is the default directory, shared, unless that
// belongs to another server. The server then gets its own, whose name ends with its port.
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
				logOtherDirs(shared, log)
			}
			return p, err
		}
		if !reported {
			reported = true
			log.Info("waiting for another server to finish shutting down, because it may own this data", "directory", shared, "reason", why)
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return &Place{Dir: shared}, nil // The server exits before it opens the directory.
		}
		if time.Now().After(deadline) {
			return &Place{Dir: shared}, nil // Opening it reports who holds the lock.
		}
	}
}

// choose makes one attempt. If it returns neither a Place nor an error, the caller should retry.
func choose(shared, own string, s Server) (p *Place, why string, err error) {
	_, err = os.Stat(shared)
	made := errors.Is(err, fs.ErrNotExist)
	lock, err := datadir.LockDir(shared)
	if err != nil && !errors.Is(err, datadir.ErrInUse) {
		return nil, "", err
	}
	note := readLockFile(shared)
	if lock == nil {
		holder := fmt.Sprintf("a server on port %d uses %s", note.port, filepath.Base(shared))
		// Port 0 means that the holder has not written the lock file. If the file is new, it is
		// about to. Otherwise, the holder is taken for an older release.
		switch {
		case note.port == s.Port, note.port == 0 && time.Since(changed(shared)) > time.Second:
			// Startup fails on the lock, or earlier on the port.
			return &Place{Dir: shared}, "", nil
		case note.port == 0, note.stopping, dying(note.pid):
			return nil, holder, nil
		case slices.Contains(note.formerPorts, s.Port):
			return nil, "", fmt.Errorf("%s, which holds this server's previous data: stop that server, or set quorate-data-dir to another directory", holder)
		}
		return &Place{Dir: own}, holder, nil
	}
	if note.port != 0 && note.port != s.Port {
		switch {
		case slices.Contains(note.formerPorts, s.Port): // This server has used the data before.
		case names(s.Master, note.port), exists(shared, s.Master):
			why = "this server is a replica of a server that keeps its data in the same dir"
		case names(note.master, s.Port):
			why = fmt.Sprintf("%s holds a copy of this server's data that belongs to a replica on port %d", filepath.Base(shared), note.port)
		}
		if why != "" {
			return &Place{Dir: own}, why, lock.Close()
		}
		note.formerPorts = append(slices.DeleteFunc(note.formerPorts, func(p int) bool { return p == note.port || p == s.Port }), note.port)
		note.formerPorts = note.formerPorts[max(len(note.formerPorts)-maxFormerPorts, 0):]
	}
	if _, err := os.Stat(datadir.IdentityPath(shared)); err == nil && note.master == "" {
		s.Master = "" // Clients have written to this data, whatever the configuration says.
	}
	p = &Place{Dir: shared, Lock: lock, made: made, note: lockFileInfo{port: s.Port, pid: os.Getpid(), master: s.Master, formerPorts: note.formerPorts}}
	// A restart changes only the process ID, which means nothing after a power failure.
	if err := p.writeLocked(note.port != s.Port || note.master != s.Master); err != nil {
		p.Close()
		return nil, "", err
	}
	return p, "", nil
}

// Follows records the primary that the data replicates, or "" for none.
func (p *Place) Follows(master string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Lock == nil || p.note.master == master {
		return nil
	}
	p.note.master = master
	return p.writeLocked(true)
}

// Leaves records that the server is shutting down, so that a starting server waits for it.
func (p *Place) Leaves() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Lock == nil {
		return nil
	}
	p.note.stopping = true
	return p.writeLocked(true)
}

// Close releases a Place that no node has opened, and removes the directory if it was newly
// created. It has no effect after a node has closed the lock.
func (p *Place) Close() {
	if p.Lock == nil {
		return
	}
	if names, err := descriptors.ReadDir(p.Dir); p.made && err == nil && len(names) == 1 {
		_ = os.Remove(p.Lock.Name()) // A leftover file is harmless.
		_ = os.Remove(p.Dir)
	}
	_ = p.Lock.Close() // The node may have closed it, and no write is pending.
}

// writeLocked rewrites the lock file, and syncs it if durable is set.
func (p *Place) writeLocked(durable bool) error {
	var b bytes.Buffer
	// The fixed width keeps the other lines in place, so that an unsynced write cannot cut them off.
	fmt.Fprintf(&b, "port %d\npid %07d\n", p.note.port, p.note.pid)
	if p.note.master != "" {
		fmt.Fprintf(&b, "replicaof %s\n", p.note.master)
	}
	for _, port := range p.note.formerPorts {
		fmt.Fprintf(&b, "former %d\n", port)
	}
	if p.note.stopping {
		b.WriteString("stopping\n")
	}
	// The file holds the lock, so it cannot be replaced by a rename. Write it in one call and then
	// truncate it. A concurrent reader may see old lines after the new ones, and uses the first.
	_, err := p.Lock.WriteAt(b.Bytes(), 0)
	if err == nil {
		err = p.Lock.Truncate(int64(b.Len()))
	}
	if err == nil && durable {
		err = p.Lock.Sync()
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// readLockFile parses a directory's lock file. An unreadable file counts as empty.
func readLockFile(dir string) (n lockFileInfo) {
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
		case word == "former" && len(n.formerPorts) < maxFormerPorts:
			n.formerPorts = append(n.formerPorts, number)
		case word == "stopping":
			n.stopping = true
		}
	}
	return n
}

// changed returns the modification time of the lock file.
func changed(dir string) time.Time {
	info, err := os.Stat(filepath.Join(dir, "lock"))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// dying reports whether a process is exiting but still holds its files. Freeing its memory can take
// a while.
func dying(pid int) bool {
	line, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
	return err == nil && len(line) == 0
}

// exists reports whether a primary on this machine has a data directory next to the shared one.
func exists(shared, master string) bool {
	_, port, _ := strings.Cut(master, " ")
	number, _ := strconv.Atoi(port)
	_, err := os.Stat(shared + "-" + port)
	return err == nil && names(master, number)
}

// WroteBeside reports whether a server with a neighboring data directory wrote the RDB file that
// starts with head. Such servers overwrite each other's RDB files, as Redis servers do. A save
// therefore need not preserve the file, as it does one of unknown origin.
func (fl *Files) WroteBeside(head []byte) bool {
	wrote := fsm.FileNode(bytes.NewReader(head))
	// A path with brackets matches nothing.
	dirs, _ := filepath.Glob(filepath.Join(filepath.Dir(fl.n.Options.Dir), datadir.Name+"*"))
	return wrote != "" && slices.ContainsFunc(dirs, func(dir string) bool {
		id, err := datadir.ReadIdentity(dir)
		return err == nil && dir != fl.n.Options.Dir && id.Node == wrote
	})
}

// names reports whether master ("host port") is the server with the given port on this machine.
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
	here, _ := net.InterfaceAddrs() // Loopback addresses are recognized even if this fails.
	return slices.ContainsFunc(ips, func(ip net.IPAddr) bool {
		return ip.IP.IsLoopback() || slices.ContainsFunc(here, func(a net.Addr) bool {
			n, ok := a.(*net.IPNet)
			return ok && n.IP.Equal(ip.IP)
		})
	})
}

// logOtherDirs logs the data directories of other ports, because a server whose port was changed
// may have its data in one.
func logOtherDirs(shared string, log hclog.Logger) {
	others, _ := filepath.Glob(shared + "-*") // A path with brackets only suppresses the log line.
	if len(others) > 0 {
		log.Info("found data of servers with other ports: if you changed this server's port, set quorate-data-dir to its previous directory",
			"directories", strings.Join(others, ", "))
	}
}
