package transport

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/panics"
)

// trackingOptions are the arguments of CLIENT TRACKING.
type trackingOptions struct {
	tracking
	given []string // prefixes
}

// clientTracking implements CLIENT TRACKING ON|OFF and its options. The order
// of the checks is that of redis-server 7.0.15.
func clientTracking(s *Session, args [][]byte) {
	var o trackingOptions
	if problem := s.parseTracking(args[3:], &o); problem != "" {
		s.Error(problem)
		return
	}
	switch {
	case bytes.EqualFold(args[2], []byte("ON")):
		if problem := s.checkTracking(&o); problem != "" {
			s.Error(problem)
			return
		}
		if !s.prefixes.fits(namesCost(o.given...)) {
			s.Error(errClientState)
			return
		}
		if err := s.startTracking(&o); err != nil {
			s.refuseKeyless(err)
			return
		}
		if len(o.given) > 0 {
			s.prefixes.add(namesCost(s.srv.tracker.prefixesOf(s.tracking)...) - s.prefixes.size.Load())
		}
	case bytes.EqualFold(args[2], []byte("OFF")):
		s.stopTracking()
	default:
		s.Error(errSyntax)
		return
	}
	s.OK()
}

func (s *Session) parseTracking(args [][]byte, o *trackingOptions) (problem string) {
	for i := 0; i < len(args); i++ {
		more := i+1 < len(args)
		switch word := strings.ToUpper(string(args[i])); {
		case word == "REDIRECT" && more:
			i++
			if o.redirect != 0 {
				return "ERR A client can only redirect to a single other client"
			}
			id, ok := parseLength(args[i])
			if !ok {
				return errNotInteger
			}
			if c := s.srv.sessions.find(id); c == nil || !s.reaches(c) {
				if o.away = s.srv.hasElsewhere(id); o.away == "" {
					return "ERR The client ID you want redirect to does not exist"
				}
			}
			o.redirect = id
		case word == "BCAST":
			o.bcast = true
		case word == "OPTIN":
			o.optIn = true
		case word == "OPTOUT":
			o.optOut = true
		case word == "NOLOOP":
			o.noLoop = true
		case word == "PREFIX" && more:
			i++
			o.given = append(o.given, string(args[i]))
		default:
			return errSyntax
		}
	}
	return ""
}

// checkTracking checks that the options are compatible with each other and with the current ones.
func (s *Session) checkTracking(o *trackingOptions) (problem string) {
	old := s.tracking
	switch {
	case !o.bcast && len(o.given) > 0:
		return "ERR PREFIX option requires BCAST mode to be enabled"
	case old != nil && old.bcast != o.bcast:
		return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode."
	case o.bcast && (o.optIn || o.optOut):
		return "ERR OPTIN and OPTOUT are not compatible with BCAST"
	case o.optIn && o.optOut:
		return "ERR You can't specify both OPTIN mode and OPTOUT mode"
	case old != nil && (o.optIn && old.optOut || o.optOut && old.optIn):
		return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode."
	case !o.bcast:
		return ""
	}
	var have []string
	if old != nil {
		have = s.srv.tracker.prefixesOf(old)
	}
	return checkPrefixes(have, o.given)
}

// checkPrefixes returns an error reply if prefixes overlap.
func checkPrefixes(have, given []string) (problem string) {
	all := append(slices.Clone(have), given...)
	slices.Sort(all)
	found := -1
	for i := 1; i < len(all); i++ {
		if strings.HasPrefix(all[i], all[i-1]) {
			found = i
		}
	}
	overlap := func(p, other, kind string) string {
		return "ERR Prefix '" + p + "' overlaps with " + kind + " prefix '" + other + "'. Prefixes for a single client must not overlap."
	}
	if found < 0 {
		return ""
	}
	if len(all) > maxNamedOverlap {
		return overlap(all[found], all[found-1], "another provided")
	}
	for i, p := range given {
		for _, h := range have {
			if strings.HasPrefix(p, h) || strings.HasPrefix(h, p) {
				return overlap(p, h, "an existing")
			}
		}
		for _, g := range given[i+1:] {
			if strings.HasPrefix(p, g) || strings.HasPrefix(g, p) {
				return overlap(p, g, "another provided")
			}
		}
	}
	return ""
}

// maxNamedOverlap is the number of prefixes up to which the error names the pair
// that Redis names: finding it takes quadratic time.
const maxNamedOverlap = 1000

// prefixesOf returns the prefixes of a session, sorted.
func (t *tracker) prefixesOf(c *tracking) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(c.prefixes)
}

func (s *Session) startTracking(o *trackingOptions) error {
	s.srv.listenToOthers()
	if others := s.srv.opts.Others; others != nil {
		t := &s.srv.tracker
		t.starting.Add(1)
		defer t.starting.Add(-1)
		if err := others.Subscribe(func() bool { return t.clients.Load()+t.starting.Load() > 0 }); err != nil {
			return err
		}
	}
	c := &tracking{id: s.id, out: &s.out.queue, bcast: o.bcast, optIn: o.optIn, optOut: o.optOut, noLoop: o.noLoop, redirect: o.redirect, away: o.away}
	s.tracks.Store(true)
	s.srv.tracker.start(c, o.given)
	s.tracking = c
	return nil
}

func (s *Session) stopTracking() {
	s.prefixes.clear()
	if s.tracking != nil {
		s.srv.tracker.stop(s.tracking)
		s.tracks.Store(false)
		s.tracking = nil
	}
}

// tracksReads reports whether the keys that the running command reads must be tracked.
func (s *Session) tracksReads() bool {
	c := s.tracking
	return c != nil && !c.bcast && (!c.optIn || c.caching) && (!c.optOut || !c.caching)
}

// trackKeys returns a function that adds a read command's keys to the tracking table, or nil if
// there are none to track.
func (s *Session) trackKeys(node *Node, args [][]byte) func() {
	if !node.Spec.Flags.Has(command.ReadOnly) || node.Spec.Group == "scripting" {
		return nil
	}
	if !s.tracksReads() {
		return nil
	}
	c := s.tracking
	keys, _ := node.Spec.AppendKeys(nil, args)
	if len(keys) == 0 {
		return nil
	}
	if node.Item.Data != nil && node.Item.Data.MayWait(args) {
		// Input that arrives while the command blocks may move the buffer that holds its arguments.
		args = slices.Clone(args)
		for _, k := range keys {
			args[k] = slices.Clone(args[k])
		}
	}
	return func() {
		defer panics.Exit() // A shard calls this below its recovery, and all sessions share the tracker.
		for _, k := range keys {
			s.srv.tracker.remember(c, args[k])
		}
	}
}

// nestedOf returns the observer for the commands that a script calls, or nil if node runs no
// script. The observer counts those commands, shows them to MONITOR, and tracks the keys that they
// read, as Redis does since 7.2; Redis 7.0 tracks the script's declared keys. It runs on the
// shard's goroutine while the session waits for the batch.
func (s *Session) nestedOf(node *Node) *fsm.Nested {
	if node.Spec.Group != "scripting" {
		return nil
	}
	if shown, remembers := s.monitored(), s.tracksReads(); shown || remembers {
		return s.nested(shown, remembers)
	}
	if s.counting == nil {
		s.counting = s.nested(false, false)
	}
	return s.counting
}

// nested returns an observer that optionally shows commands to MONITOR and tracks their keys.
func (s *Session) nested(shown, remembers bool) *fsm.Nested {
	c := s.tracking // s.tracking may change before the batch runs
	return &fsm.Nested{Shown: shown || remembers, Remembers: remembers, After: s.afterNested, Before: func(cmd *fsm.Command, args [][]byte, db int) {
		defer panics.Exit() // As in trackKeys.
		spec := s.srv.specs.of(&fsm.Op{Cmd: cmd})
		if spec == nil {
			return
		}
		s.report.observe(spec, 1, 0, false)
		if shown && spec.Flags&(command.Admin|command.SkipMonitor) == 0 {
			s.showFrom("lua", spec, args, db)
		}
		if remembers && spec.Flags.Has(command.ReadOnly) {
			keys, _ := spec.AppendKeys(nil, args)
			for _, k := range keys {
				s.srv.tracker.remember(c, args[k])
			}
		}
	}}
}

// napOf returns how long DEBUG SLEEP in a script delays the reply. The script itself never sleeps,
// because that would block other clients.
func napOf(arg []byte) time.Duration {
	seconds, err := strconv.ParseFloat(string(arg), 64)
	if err != nil || !(seconds > 0 && seconds <= 60) {
		return 0
	}
	return time.Duration(seconds * float64(time.Second))
}

// afterNested records the outcome of a command that a script called. If the script fails with the
// same error, it is not counted again.
func (s *Session) afterNested(args [][]byte, end fsm.NestedEnd, failure []byte) {
	defer panics.Exit() // A shard calls this below its recovery, and the statistics are shared.
	node, _ := lookup(s.srv.opts.Table, args)
	var spec *command.Spec
	if node != nil {
		spec = node.Spec
	}
	if end == fsm.NestedOther {
		s.report.observe(spec, 1, 0, failure != nil)
		if failure == nil && len(args) == 3 && equalFold(args[0], "DEBUG") && equalFold(args[1], "SLEEP") {
			s.delays += napOf(args[2])
		}
	}
	if failure == nil {
		return
	}
	s.report.nestedError = append(s.report.nestedError[:0], failure...)
	s.counts.countError(errorCode(failure))
	switch end {
	case fsm.NestedRefused:
		s.report.observeFailure(spec, false)
	case fsm.NestedRan:
		s.report.observeFailure(spec, true)
	}
}

// isClientCommand reports whether spec is a subcommand of CLIENT. These do not reset CLIENT
// CACHING.
func isClientCommand(spec *command.Spec) bool {
	return spec != nil && spec.Parent() != nil && spec.Parent().Name == "CLIENT"
}

// clientCaching implements CLIENT CACHING YES|NO.
func clientCaching(s *Session, args [][]byte) {
	c := s.tracking
	yes, no := bytes.EqualFold(args[2], []byte("YES")), bytes.EqualFold(args[2], []byte("NO"))
	switch {
	case c == nil:
		s.Error("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case yes && !c.optIn:
		s.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case no && !c.optOut:
		s.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case !yes && !no:
		s.Error(errSyntax)
	default:
		c.caching = true
		s.OK()
	}
}

// redirection is what CLIENT GETREDIR and CLIENT LIST show.
func (s *Session) redirection() int64 {
	if s.tracking == nil {
		return -1
	}
	return s.tracking.redirect
}

// clientGetRedir implements CLIENT GETREDIR.
func clientGetRedir(s *Session, _ [][]byte) { s.Int(s.redirection()) }

// clientTrackingInfo implements CLIENT TRACKINGINFO.
func clientTrackingInfo(s *Session, _ [][]byte) {
	flags := []string{"off"}
	var prefixes []string
	if c := s.tracking; c != nil {
		flags[0] = "on"
		for _, f := range []struct {
			set  bool
			name string
		}{{c.bcast, "bcast"}, {c.optIn, "optin"}, {c.optIn && c.caching, "caching-yes"}, {c.optOut, "optout"},
			{c.optOut && c.caching, "caching-no"}, {c.noLoop, "noloop"}, {c.broken.Load(), "broken_redirect"}} {
			if f.set {
				flags = append(flags, f.name)
			}
		}
		prefixes = s.srv.tracker.prefixesOf(c)
	}
	s.Map(3)
	s.BulkString("flags")
	s.Set(len(flags))
	for _, f := range flags {
		s.BulkString(f)
	}
	s.BulkString("redirect")
	s.Int(s.redirection())
	s.BulkString("prefixes")
	s.Array(len(prefixes))
	for _, p := range prefixes {
		s.BulkString(p)
	}
}
