package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store/checksum"
)

// Names of directives that are treated on their own.
const (
	masterAuth  = "masterauth"
	requirePass = "requirepass"
)

// sealedSettings are the directives that hold on all nodes and are sent sealed with masterauth, which is one itself: secretSettings has all.
var (
	sealedSettings = []string{requirePass, config.LDAPBindPassword, config.RegionSecret}
	secretSettings = append([]string{masterAuth}, sealedSettings...)
)

// ClusterSettings puts the directives in force on this node that the control group has agreed on. It keeps them in a
// file, too: a node that starts again must not serve by other values before it has heard from the others.
type ClusterSettings struct {
	Config *config.Config
	Path   string // of the file
	Warn   func(msg string, args ...any)
	Info   func(msg string, args ...any)

	keys    sealKeys
	kept    keptSettings
	written bool              // this process has stored kept in the file
	refused map[string]string // by the last Apply, so that a retry logs only what is new
}

// keptSettings is the content of the file: what this node has in force, secrets included. It is for the owner's eyes only,
// as the configuration is.
type keptSettings struct {
	Revision uint64            `json:"revision"`
	Values   map[string][]byte `json:"values"`
}

// Restore puts the settings in force that this node knew when it stopped, before anybody has read the configuration. The log
// names those that differ in the file of the configuration.
func (c *ClusterSettings) Restore() error {
	data, err := descriptors.ReadFile(c.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var state checksum.State
	if err == nil {
		state, err = checksum.DecodeJSON(data, &c.kept)
	}
	if err != nil {
		return fmt.Errorf("cluster settings in %s: %w. If you delete this file, the node uses "+
			"its own configuration until it hears from the other nodes", c.Path, err)
	}
	if state == checksum.Repaired {
		c.Warn("repaired a flipped bit in the file with the cluster's settings", "file", c.Path)
	}
	c.reportOverruled(c.Config.Begin(texted(c.kept.Values)))
	return nil
}

// Revision returns the revision that Restore has found; 0: none.
func (c *ClusterSettings) Revision() uint64 { return c.kept.Revision }

const (
	overruled    = "the cluster's setting overrides the one in this node's configuration"
	overruledFix = "CONFIG REWRITE on this node saves the cluster's value; CONFIG SET changes it on all nodes"
)

// reportOverruled logs which directives have another value in this node's configuration. Where that has the default
// there is probably no line, and nobody has to do anything.
func (c *ClusterSettings) reportOverruled(all []config.Overruled) {
	for _, o := range all {
		file, inForce := o.File, o.InForce
		if slices.Contains(secretSettings, o.Name) {
			file, inForce = "(redacted)", "(redacted)"
		}
		switch {
		case o.Err != nil:
			c.Warn("this node cannot apply a cluster setting", "directive", o.Name, "in-force", inForce, "reason", o.Err,
				"to-do", "run the same release as the other nodes")
		case o.Default:
			c.Info(overruled, "directive", o.Name, "configuration", file, "in-force", inForce, "to-do", overruledFix)
		default:
			c.Warn(overruled, "directive", o.Name, "configuration", file, "in-force", inForce, "to-do", overruledFix)
		}
	}
}

// Apply puts a revision in force and returns why single directives can't be, by name. cluster is the cluster's ID.
// It may be called again with the same revision to retry those.
func (c *ClusterSettings) Apply(cluster string, s *slots.Settings) map[string]string {
	c.keys.in(cluster)
	values, refused := texted(s.Values), map[string]string{}
	c.openSecrets(s, values, refused)
	before := c.inForce(values)
	for name, err := range c.Config.Adopt(values) {
		refused[name] = err.Error()
	}
	after := c.inForce(values)
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if before[name] != after[name] {
			changed = append(changed, name)
		}
	}
	if len(changed) > 0 {
		c.Info("applied the cluster's settings", "revision", s.Revision, "changed", strings.Join(changed, " "))
	}
	for _, name := range slices.Sorted(maps.Keys(refused)) {
		if refused[name] != c.refused[name] {
			c.Warn("this node cannot apply a cluster setting and keeps its own value", "directive", name, "reason", refused[name],
				"to-do", "fix the cause; the node retries automatically")
		}
	}
	c.refused = refused
	revision := s.Revision
	if len(refused) > 0 || len(after) < len(s.Values)+len(s.Secrets) {
		revision-- // the next start tries again
	}
	if err := c.keep(revision, after); err != nil {
		c.Warn("cannot save the cluster's settings on this node", "error", err)
	}
	return refused
}

// inForce returns the present values of directives.
func (c *ClusterSettings) inForce(values map[string]string) map[string]string {
	now := map[string]string{}
	for name := range values {
		if value, ok := c.Config.Value(name); ok {
			now[name] = value
		}
	}
	return now
}

// openSecrets adds what is sealed to values. A node that can't read the password of the default user enforces it all the same: the
// users are no secret.
func (c *ClusterSettings) openSecrets(s *slots.Settings, values, refused map[string]string) {
	auth := c.Config.Current().MasterAuth
	if seals := s.Secrets[masterAuth]; seals != nil {
		next, err := c.keys.openAuth(auth, seals)
		if err != nil {
			refused[masterAuth] = err.Error() + ": set masterauth in its configuration to the same value as on the other nodes, and restart it"
			return
		}
		auth, values[masterAuth] = next, next
	}
	for _, name := range sealedSettings {
		for _, sealed := range s.Secrets[name] {
			if value, ok := c.keys.open(auth, name, sealed); ok {
				values[name] = value
			}
		}
	}
}

// keep writes what is in force to the file.
func (c *ClusterSettings) keep(revision uint64, values map[string]string) error {
	if c.written && c.kept.Revision == revision && maps.Equal(texted(c.kept.Values), values) {
		return nil
	}
	c.kept, c.written = keptSettings{revision, bytesOf(values)}, false
	data, err := json.Marshal(c.kept)
	if err != nil {
		return err
	}
	err = config.WriteText(c.Path, string(checksum.AddJSON(data)))
	c.written = err == nil
	return err
}

// probeWait is how long Check waits for probes. The node that asks waits no longer for the answer.
const probeWait = time.Second

// Check reports whether this node can take values, as far as that can be known before.
// A probe that is still running after probeWait is no objection.
func (c *ClusterSettings) Check(values map[string][]byte) error {
	var args []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		args = append(args, name, string(values[name]))
	}
	if len(args) == 0 {
		return nil
	}
	if _, err := c.Config.Draft(args, false); err != nil {
		return err
	}
	result := make(chan error, 1)
	// Ends with the probes, which have their own time limits.
	go func() { result <- c.Config.Probe(args, false) }()
	select {
	case err := <-result:
		return err
	case <-time.After(probeWait):
		return nil
	}
}

func texted(values map[string][]byte) map[string]string {
	out := make(map[string]string, len(values))
	for name, v := range values {
		out[name] = string(v)
	}
	return out
}

func bytesOf(values map[string]string) map[string][]byte {
	out := make(map[string][]byte, len(values))
	for name, v := range values {
		out[name] = []byte(v)
	}
	return out
}
