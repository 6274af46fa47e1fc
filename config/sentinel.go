package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// This file parses the "sentinel ..." lines of a process that runs with --sentinel. They are also
// its persistent state, so sentinel_rewrite.go writes them back.
//
// Source: sentinel.conf of Redis 7.0.15. Malformed numbers are rejected here, whereas Redis uses
// their numeric prefix.

// Sentinel is a Sentinel's configuration and persistent state. It must not be modified after it has
// been published; see Config.SetSentinel.
type Sentinel struct {
	ID           string // "myid": 40 hexadecimal digits, or "" until it is generated
	CurrentEpoch uint64

	DenyScriptsReconfig bool // SENTINEL SET may not change scripts.
	ResolveHostnames    bool // Host names are accepted as well as IP addresses.
	AnnounceHostnames   bool // Host names are sent to clients.
	AnnounceIP          string
	AnnouncePort        int
	User, Pass          string // The credentials for other Sentinels.

	Masters []*SentinelMaster // in the order of their lines
}

// SentinelMaster is a monitored master.
type SentinelMaster struct {
	Name   string
	Host   string // of the last known master
	Port   int
	Quorum int

	DownAfter       int64 // milliseconds
	FailoverTimeout int64 // milliseconds
	RebootDownAfter int64 // milliseconds; 0 means that a restart triggers no failover
	ParallelSyncs   int

	NotificationScript   string // run with an event and its text
	ClientReconfigScript string // run when another server becomes the master
	AuthUser, AuthPass   string

	ConfigEpoch, LeaderEpoch uint64

	Replicas  []SentinelPeer
	Sentinels []SentinelPeer
	Renamed   [][2]string // pairs of a command and its name on the monitored server
}

// SentinelPeer is a master's replica, or another Sentinel.
type SentinelPeer struct {
	Host string
	Port int
	ID   string // set only for a Sentinel
}

// Defaults and limits of the Sentinel configuration.
const (
	SentinelPort            = 26379
	DefaultDownAfter        = 30_000
	DefaultFailoverTimeout  = 180_000
	defaultParallelSyncs    = 1
	maxSentinelMasters      = 100
	maxSentinelMasterName   = 128 // bytes: it is part of a directory's name
	maxSentinelPeers        = 1000
	maxSentinelLines        = 100_000
	maxSentinelMilliseconds = 1 << 40
)

func newSentinel() *Sentinel { return &Sentinel{DenyScriptsReconfig: true} }

// NewSentinelMaster returns a master with the default settings.
func NewSentinelMaster(name, host string, port, quorum int) *SentinelMaster {
	return &SentinelMaster{Name: name, Host: host, Port: port, Quorum: quorum, DownAfter: DefaultDownAfter,
		FailoverTimeout: DefaultFailoverTimeout, ParallelSyncs: defaultParallelSyncs}
}

// Master returns the master with the given name, or nil.
func (s *Sentinel) Master(name string) *SentinelMaster {
	for _, m := range s.Masters {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// Clone returns a copy that may be changed.
func (s *Sentinel) Clone() *Sentinel {
	c := *s
	c.Masters = make([]*SentinelMaster, len(s.Masters))
	for i, m := range s.Masters {
		one := *m
		one.Replicas, one.Sentinels, one.Renamed = slices.Clone(m.Replicas), slices.Clone(m.Sentinels), slices.Clone(m.Renamed)
		c.Masters[i] = &one
	}
	return &c
}

// Errors of SENTINEL MONITOR and of configuration lines. The texts are Redis's where it has them.
var (
	ErrSentinelQuorum    = errors.New("Quorum must be 1 or greater.")
	ErrSentinelDuplicate = errors.New("Duplicate master name.")
	ErrSentinelPort      = errors.New("Invalid port number.")
	ErrSentinelHost      = errors.New("Can't resolve instance hostname.")
	errSentinelMaster    = errors.New("No such master with specified name.")
	errSentinelTime      = errors.New("negative or zero time parameter.")
	errSentinelLine      = errors.New("Unrecognized sentinel configuration statement.")
	errSentinelID        = errors.New("Malformed Sentinel id in myid option.")
	errSentinelNumber    = errors.New("expected a number")
	errSentinelLines     = errors.New("too many \"sentinel\" lines")
)

// Add validates m and adds it to the monitored masters.
func (s *Sentinel) Add(m *SentinelMaster) error {
	switch {
	case m.Quorum < 1:
		return ErrSentinelQuorum
	case s.Master(m.Name) != nil:
		return ErrSentinelDuplicate
	case m.Port < 0 || m.Port > 65535:
		return ErrSentinelPort
	case !s.acceptsHost(m.Host):
		return ErrSentinelHost
	case m.Name == "" || len(m.Name) > maxSentinelMasterName || strings.ContainsFunc(m.Name, func(r rune) bool { return r <= ' ' || r == 0x7f }):
		return fmt.Errorf("invalid master name: expected at most %d characters and no spaces", maxSentinelMasterName)
	case len(s.Masters) == maxSentinelMasters:
		return fmt.Errorf("too many masters: a Sentinel can monitor at most %d", maxSentinelMasters)
	}
	s.Masters = append(s.Masters, m)
	return nil
}

// acceptsHost reports whether host is an IP address, or a name while resolve-hostnames is on.
func (s *Sentinel) acceptsHost(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return s.ResolveHostnames && host != "" && !strings.ContainsAny(host, " \t\r\n")
}

// sentinelLine is a line that is applied only after the whole file has been read, because a
// master's options may precede its "monitor" line.
type sentinelLine struct {
	words []string // the words after "sentinel"
	at    Problem
}

// sentinelGlobals lists the options that name no master. Other options depend on them.
var sentinelGlobals = []string{"announce-ip", "announce-port", "deny-scripts-reconfig", "sentinel-user", "sentinel-pass", "current-epoch",
	"myid", "resolve-hostnames", "announce-hostnames"}

// readSentinel applies the lines in Redis's order: global options, then "monitor" lines, then the
// masters' options. It returns the problems sorted by line number.
func readSentinel(lines []sentinelLine) (*Sentinel, []Problem) {
	s := newSentinel()
	var problems []Problem
	for phase := range 3 {
		for _, l := range lines {
			option, of := strings.ToLower(l.words[0]), 2
			if slices.Contains(sentinelGlobals, option) {
				of = 0
			} else if option == "monitor" {
				of = 1
			}
			if of != phase {
				continue
			}
			if err := s.applyLine(option, l.words[1:]); err != nil {
				l.at.Err = err
				problems = append(problems, l.at)
			}
		}
	}
	slices.SortStableFunc(problems, func(a, b Problem) int { return a.Line - b.Line })
	return s, problems
}

// applyLine applies one configuration line.
func (s *Sentinel) applyLine(option string, args []string) error {
	if slices.Contains(sentinelGlobals, option) {
		if len(args) != 1 {
			return errSentinelLine
		}
		return s.Announce(option, args[0])
	}
	if option == "monitor" {
		if len(args) != 4 {
			return errSentinelLine
		}
		port, err := strconv.Atoi(args[2])
		quorum, bad := strconv.Atoi(args[3])
		if err != nil || bad != nil {
			return errSentinelNumber
		}
		return s.Add(NewSentinelMaster(args[0], args[1], port, quorum))
	}
	if len(args) < 2 {
		return errSentinelLine
	}
	m := s.Master(args[0])
	if m == nil {
		return errSentinelMaster
	}
	return m.applyLine(s, option, args[1:])
}

// Announce sets any global option, by its name in the file and in SENTINEL CONFIG SET.
func (s *Sentinel) Announce(option, value string) (err error) {
	yesNo := func(to *bool) error {
		switch strings.ToLower(value) {
		case "yes":
			*to = true
		case "no":
			*to = false
		default:
			return fmt.Errorf("Please specify yes or no for the %s option.", option)
		}
		return nil
	}
	switch option {
	case "announce-ip":
		s.AnnounceIP = value
	case "announce-port":
		if s.AnnouncePort, err = strconv.Atoi(value); err != nil || s.AnnouncePort < 0 || s.AnnouncePort > 65535 {
			return ErrSentinelPort
		}
	case "deny-scripts-reconfig":
		return yesNo(&s.DenyScriptsReconfig)
	case "resolve-hostnames":
		return yesNo(&s.ResolveHostnames)
	case "announce-hostnames":
		return yesNo(&s.AnnounceHostnames)
	case "sentinel-user":
		s.User = value
	case "sentinel-pass":
		s.Pass = value
	case "current-epoch":
		if s.CurrentEpoch, err = strconv.ParseUint(value, 10, 64); err != nil {
			return errSentinelNumber
		}
	case "myid":
		if len(value) != 40 || strings.Trim(value, "0123456789abcdef") != "" {
			return errSentinelID
		}
		s.ID = value
	}
	return nil
}

// applyLine applies one of the master's options. It rejects the same numbers as SENTINEL SET.
func (m *SentinelMaster) applyLine(s *Sentinel, option string, args []string) (err error) {
	one := len(args) == 1
	epoch := func(to *uint64) error {
		if *to, err = strconv.ParseUint(args[0], 10, 64); err != nil {
			return errSentinelNumber
		}
		s.CurrentEpoch = max(s.CurrentEpoch, m.ConfigEpoch)
		return nil
	}
	switch {
	case option == "config-epoch" && one:
		return epoch(&m.ConfigEpoch)
	case option == "leader-epoch" && one:
		return epoch(&m.LeaderEpoch)
	case (option == "known-replica" || option == "known-slave") && len(args) == 2, option == "known-sentinel" && (len(args) == 2 || len(args) == 3):
		p := SentinelPeer{Host: args[0]}
		if p.Port, err = strconv.Atoi(args[1]); err != nil || p.Port < 0 || p.Port > 65535 {
			return ErrSentinelPort
		}
		if option != "known-sentinel" {
			if len(m.Replicas) < maxSentinelPeers && !slices.Contains(m.Replicas, p) {
				m.Replicas = append(m.Replicas, p)
			}
		} else if len(args) == 3 && len(m.Sentinels) < maxSentinelPeers { // Old lines without an ID are ignored.
			p.ID = args[2]
			m.Sentinels = append(m.Sentinels, p)
		}
		return nil
	case option == "rename-command" && len(args) == 2:
		return m.Rename(args[0], args[1])
	case option == "quorum" || !one:
		return errSentinelLine
	}
	if err = m.Set(option, args[0]); errors.Is(err, ErrSentinelOption) {
		return errSentinelLine
	}
	return err
}
