package place

import (
	"errors"
	"net/textproto"
	"path"
	"sync"
	"time"

	"github.com/jlaffaye/ftp"
)

// This file finds the modification times of files on an FTP server. A log archive, the continuous
// backup of the Raft logs, needs them because it deletes files by their age. Servers without MLSD,
// such as vsftpd, list times without seconds, year or time zone, so each file's time is requested
// with MDTM (RFC 3659). That costs a round trip per file, and an archive has thousands, so times
// are cached while a file's line in the listing stays the same.

// ftpTimes holds the modification times of the directory that was listed last. Safe for concurrent
// use.
type ftpTimes struct {
	say  func(format string, args ...any)
	warn sync.Once

	mu     sync.Mutex
	cached map[ftpListed]time.Time // replaced as a whole, never modified
	zone   time.Duration           // how far the times of MDTM are ahead of UTC
}

// ftpListed is what a listing shows of a file.
type ftpListed struct {
	path string
	size uint64
	unix int64
}

// settledAfter is the age from which a time is cached. A listing does not reveal that a file was
// replaced within the same minute.
const settledAfter = 2 * time.Minute

// modified returns the modification time of each entry of a directory, or the zero time if the
// server does not report it.
func (c *ftpTimes) modified(on *ftpConn, dir string, entries []*ftp.Entry) ([]time.Time, error) {
	c.mu.Lock()
	before, zone := c.cached, c.zone
	c.mu.Unlock()
	times, cached := make([]time.Time, len(entries)), map[ftpListed]time.Time{}
	for i, e := range entries {
		switch {
		case on.IsTimePreciseInList() && !e.Time.IsZero():
			times[i] = e.Time
			continue
		case e.Type == ftp.EntryTypeFolder:
			continue
		case !on.IsGetTimeSupported():
			c.warn.Do(func() {
				c.say("warning: the FTP server reports no modification times, so a log archive there never deletes old files: enable MLSD or MDTM on the server")
			})
			continue
		}
		key := ftpListed{path.Join(dir, e.Name), e.Size, e.Time.Unix()}
		t, found := before[key]
		if !found {
			var err error
			if t, err = mdtm(on, key.path); err != nil {
				return nil, err
			}
		}
		if t.IsZero() {
			continue
		}
		if times[i] = t.Add(-zone); !e.Time.IsZero() && time.Since(times[i]) > settledAfter {
			cached[key] = t
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cached = cached
	return times, nil
}

// mdtm returns a file's time as the server reports it, or the zero time if it reports none, for
// example because the file has just been deleted.
func mdtm(on *ftpConn, file string) (time.Time, error) {
	t, err := on.GetTime(file)
	var reply *textproto.Error
	if errors.As(err, &reply) && reply.Code >= 500 || errors.As(err, new(*time.ParseError)) {
		return time.Time{}, nil
	}
	return t, err
}

// learnZone derives the server's time zone from a file that has just been written. RFC 3659 requires
// UTC, but vsftpd reports local time if use_localtime is set, as it is in Debian's configuration.
func (c *ftpTimes) learnZone(on *ftpConn, file string) error {
	if on.IsTimePreciseInList() || !on.IsGetTimeSupported() {
		return nil
	}
	t, err := mdtm(on, file)
	if t.IsZero() {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.zone = time.Until(t).Round(15 * time.Minute) // all time zones are multiples of this
	return nil
}
