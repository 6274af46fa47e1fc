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

// This file is the receiving side of a CONFIG SET that applies to all nodes. The control group,
// which is the Raft group for cluster metadata, stores such settings in numbered revisions. They
// override a node's configuration file. A probe is a slow test of a new value before it is
// accepted, such as a trial write to the location of the log archive.

// Directives that need special handling.
const (
	masterAuth  = "masterauth"
	requirePass = "requirepass"
)

// sealedSettings lists the cluster-wide directives that are encrypted with masterauth
// (settings_seal.go). secretSettings also includes masterauth itself.
var (
	sealedSettings = []string{requirePass, config.LDAPBindPassword, config.RegionSecret}
	secretSettings = append([]string{masterAuth}, sealedSettings...)
)

// ClusterSettings applies the control group's cluster-wide settings to this node. It also saves
// them in a file, so that a restarted node uses them even before it reaches the other nodes.
type ClusterSettings struct {
	Config *config.Config
	Path   string // The file for the saved settings.
	Warn   func(msg string, args ...any)
	Info   func(msg string, args ...any)

	keys    sealKeys
	saved   savedSettings
	written bool              // This process has written saved to the file.
	refused map[string]string // The last Apply's errors, so that a retry logs only new ones.
}

// savedSettings is the content of the file: the values in effect on this node. It includes secrets,
// so only its owner should be able to read it, like the configuration file.
type savedSettings struct {
	Revision uint64            `json:"revision"`
	Values   map[string][]byte `json:"values"`
}

// Restore applies the saved settings, and logs those that override the configuration file. It must
// be called before other components read the configuration.
func (c *ClusterSettings) Restore() error {
	data, err := descriptors.ReadFile(c.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var state checksum.State
	if err == nil {
		state, err = checksum.DecodeJSON(data, &c.saved)
	}
	if err != nil {
		return fmt.Errorf("cluster settings in %s: %w. If you delete this file, the node uses "+
			"its own configuration until it hears from the other nodes", c.Path, err)
	}
	if state == checksum.Repaired {
		c.Warn("repaired a flipped bit in the file with the cluster's settings", "file", c.Path)
	}
	c.reportOverruled(c.Config.Begin(stringsOf(c.saved.Values)))
	return nil
}

// Revision returns the revision that Restore loaded, or 0.
func (c *ClusterSettings) Revision() uint64 { return c.saved.Revision }

const (
	overruled    = "the cluster's setting overrides the one in this node's configuration"
	overruledFix = "CONFIG REWRITE on this node saves the cluster's value; CONFIG SET changes it on all nodes"
)

// reportOverruled logs the directives whose configured value the cluster overrides. Overriding a
// default is not a warning, because the configuration file probably does not set that directive.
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

// Apply applies a revision and returns the errors by directive name. cluster is the cluster's ID.
// Calling it again with the same revision retries the directives that failed.
func (c *ClusterSettings) Apply(cluster string, s *slots.Settings) map[string]string {
	c.keys.setCluster(cluster)
	values, refused := stringsOf(s.Values), map[string]string{}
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
	if err := c.save(revision, after); err != nil {
		c.Warn("cannot save the cluster's settings on this node", "error", err)
	}
	return refused
}

// inForce returns the current values of the directives named in values.
func (c *ClusterSettings) inForce(values map[string]string) map[string]string {
	now := map[string]string{}
	for name := range values {
		if value, ok := c.Config.Value(name); ok {
			now[name] = value
		}
	}
	return now
}

// openSecrets decrypts the secret settings and adds them to values. A node that cannot decrypt
// requirepass still enforces it, because ACL users and their hashes are replicated unencrypted.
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

// save writes the values to the file, unless this process has already written the same ones.
func (c *ClusterSettings) save(revision uint64, values map[string]string) error {
	if c.written && c.saved.Revision == revision && maps.Equal(stringsOf(c.saved.Values), values) {
		return nil
	}
	c.saved, c.written = savedSettings{revision, bytesOf(values)}, false
	data, err := json.Marshal(c.saved)
	if err != nil {
		return err
	}
	err = config.WriteText(c.Path, string(checksum.AddJSON(data)))
	c.written = err == nil
	return err
}

// probeWait is how long Check waits for probes. The requesting node would not wait any longer.
const probeWait = time.Second

// Check validates values on this node without applying them. A probe that is still running after
// probeWait counts as passed.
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

func stringsOf(values map[string][]byte) map[string]string {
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
