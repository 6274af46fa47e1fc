// Package ldap tests the LDAP login of a user. It reads the settings from a server or its
// configuration file, queries the directory directly, and reports which step fails.
package ldap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/directory"
	"github.com/quorate/quorate/security/ldap"
	"github.com/quorate/quorate/tool/backup"
)

// Source holds LDAP settings read from a server or a configuration file.
type Source struct {
	settings *config.Settings
	server   *redis.Client // Nil if the settings come from a file.
}

// FromFile reads the configuration of a server.
func FromFile(path string) (*Source, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	c, err := config.Load(config.Invocation{File: path}, nil, config.Options{})
	if err != nil {
		return nil, err
	}
	return &Source{settings: c.Current()}, nil
}

// FromServer reads a running server's settings. Test still queries LDAP from this machine.
func FromServer(ctx context.Context, a backup.Access) (*Source, error) {
	network := "tcp"
	if filepath.IsAbs(a.Addr) {
		network = "unix"
	}
	logging.Disable() // The library would also print the connection error that is returned below.
	client := redis.NewClient(&redis.Options{Network: network, Addr: a.Addr, Username: a.User, Password: a.Password, TLSConfig: a.TLS, Protocol: 2, MaxRetries: -1,
		DialTimeout: min(a.Timeout, 10*time.Second), ReadTimeout: a.Timeout, ContextTimeoutEnabled: true, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}})
	s := &Source{server: client}
	values, err := client.ConfigGet(ctx, "quorate-ldap-*").Result()
	if err == nil {
		s.settings, err = read(values)
	}
	if err == nil && s.settings.LDAP.CACert != "" { // The path may be relative to the server's dir.
		var dir map[string]string
		dir, err = client.ConfigGet(ctx, "dir").Result()
		own := *s.settings
		own.Dir, s.settings = dir["dir"], &own
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", a.Addr, err), client.Close())
	}
	return s, nil
}

// read parses the reply of CONFIG GET.
func read(values map[string]string) (*config.Settings, error) {
	if len(values) == 0 {
		return nil, errors.New("this server's release does not support LDAP: upgrade it first")
	}
	if values["quorate-ldap-bind-dn"] != "" && values[config.LDAPBindPassword] == "" {
		return nil, fmt.Errorf("%s is visible only to users who may set it: log in as such "+
			"a user, or connect through quorate-operator-socket", config.LDAPBindPassword)
	}
	var text strings.Builder
	for name, value := range values {
		fmt.Fprintf(&text, "%s %s\n", name, config.Quote(value))
	}
	c, err := config.Load(config.Invocation{Stdin: true}, strings.NewReader(text.String()), config.Options{})
	if err != nil {
		return nil, err
	}
	return c.Current(), nil
}

// Close ends the connection to the server.
func (s *Source) Close() error {
	if s.server == nil {
		return nil
	}
	return s.server.Close()
}

// Test prints the result of each step of a login. Without a password, it only looks up the user's
// roles.
func (s *Source) Test(ctx context.Context, name, password string, out io.Writer) error {
	d, err := ldap.Open(s.settings)
	if err != nil {
		return err
	}
	if d == nil {
		return errors.New("no LDAP directory is configured: quorate-ldap-servers is empty")
	}
	var notes []string
	results := d.Test(ctx, name, password, func(groups []string) (roles []string) {
		for _, role := range directory.RolesOf(ldap.Mappings(s.settings), groups) {
			if why := s.missing(ctx, role); why != "" {
				notes = append(notes, fmt.Sprintf("A group of this user maps to %s, but %s.", role, why))
				continue
			}
			roles = append(roles, role)
		}
		return roles
	})
	if s.local(ctx, name) {
		notes = append(notes, fmt.Sprintf("%s is also an ACL user on this server, so AUTH does not use LDAP for that name.", name))
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, r := range results {
		mark := "no"
		switch {
		case r.OK:
			mark = "ok"
		case r.Skipped:
			mark = "-"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", mark, r.Step, r.Text)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, n := range notes {
		if _, err := fmt.Fprintln(out, n); err != nil {
			return err
		}
	}
	if !directory.Passed(results) {
		return fmt.Errorf("LDAP login failed for %q", name)
	}
	return nil
}

// missing returns why the ACL user that a group maps to is unusable. It returns "" if the user is
// usable or cannot be checked.
func (s *Source) missing(ctx context.Context, role string) string {
	if s.server == nil {
		return ""
	}
	user, err := s.server.Do(ctx, "ACL", "GETUSER", role).Slice()
	switch {
	case errors.Is(err, redis.Nil):
		return "no such ACL user exists"
	case err != nil || len(user) < 2:
		return "" // The caller may lack the permission for ACL GETUSER.
	}
	if flags, ok := user[1].([]any); ok && !slices.Contains(flags, any("on")) {
		return "that ACL user is disabled"
	}
	return ""
}

// local reports whether name is an ACL user on the server, which takes precedence over LDAP.
func (s *Source) local(ctx context.Context, name string) bool {
	if s.server == nil {
		return slices.ContainsFunc(s.settings.Users, func(words []string) bool { return words[0] == name })
	}
	return s.server.Do(ctx, "ACL", "GETUSER", name).Err() == nil
}
