package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The users of ACL are in a file of the directory, a line each, as in a file for the
// directive aclfile. Their passwords are in it as hashes without a salt, from which a weak
// password can be guessed, so it is written only where that is asked for.

const usersName = "users.acl"

// usersSettle is how long servers may disagree about the users: a change reaches those that
// answer within a second. It is shorter in tests.
var usersSettle = 10 * time.Second

var (
	errUsersNoPlace = errors.New("an RDB file cannot store users: --users needs a backup directory")
	errNoUsers      = errors.New("contains no users: only a backup directory created with --users does")
	errUsersDiffer  = errors.New("have different users")
)

// UsersPart is what is there of the users.
type UsersPart struct {
	File   string `json:"file"`
	Users  int    `json:"users"`
	Bytes  int64  `json:"bytes"`
	Stored int64  `json:"stored_bytes,omitempty"` // as for Part
	SHA256 string `json:"sha256"`                 // as for Part
}

// users asks a server for its users: a line each.
func (c *conn) users() (lines []string, err error) {
	r, err := c.do("ACL", "LIST")
	if err != nil {
		return nil, err
	}
	for _, e := range r.Elems {
		line := string(e.Text)
		if !isUser(line) {
			return nil, fmt.Errorf("%w: ACL LIST returned a line that is not a user", errBadReply)
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// isUser reports whether a line is about a user. His name has no spaces.
func isUser(line string) bool {
	words := strings.SplitN(line, " ", 3)
	return len(words) == 3 && words[0] == "user" && words[1] != ""
}

// userName returns whom a line is about.
func userName(line string) string { return strings.SplitN(line, " ", 3)[1] }

// userRules returns the rules of a line.
func userRules(line string) []string { return strings.Split(strings.SplitN(line, " ", 3)[2], " ") }

// users asks every server that has slots, until all say the same. One that was cut off may
// know older ones, and until the first change each goes by its own configuration.
func (t *topology) users(ctx context.Context) ([]string, error) {
	for since := time.Now(); ; {
		var lines []string
		var first string
		err := t.everywhere(ctx, func() { first = "" }, func(c *conn) error {
			own, err := c.users()
			switch {
			case err != nil:
				return err
			case first == "":
				first, lines = c.addr, own
			case !slices.Equal(own, lines):
				return fmt.Errorf("%s and %s %w", first, c.addr, errUsersDiffer)
			}
			return nil
		})
		if err == nil && first == "" {
			err = fmt.Errorf("users: no server has slots: %w", errUsersDiffer)
		}
		if !errors.Is(err, errUsersDiffer) || !again(ctx, since, usersSettle) {
			return lines, err
		}
		_ = t.refresh(ctx) // what fails is tried again
	}
}

// writeUsers puts users into the backup.
func (t *taking) writeUsers(lines []string, m *Manifest) error {
	for _, line := range lines {
		if strings.Contains(line, "\n") {
			return fmt.Errorf("a rule of user %.80q contains a line break, which %s cannot store", userName(line), usersName)
		}
	}
	text := []byte(strings.Join(lines, "\n") + "\n")
	name := t.name(usersName)
	f, err := t.create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	err = errors.Join(err, f.Close())
	m.Format = max(m.Format, formatWithUsers)
	m.Users = &UsersPart{File: name, Users: len(lines), Bytes: int64(len(text))}
	m.Users.Stored, m.Users.SHA256 = f.stored()
	return err
}

// hasUsers reports whether there are users in the source.
func (s *source) hasUsers() bool { return s.dir && s.manifest.Users != nil }

// users returns the lines about the users of a source that has some, checked.
func (s *source) users(ctx context.Context) ([]string, error) {
	p := s.manifest.Users
	if p.File != filepath.Base(p.File) {
		return nil, fmt.Errorf("%s: %w: file %.80q", s.path, errManifest, p.File)
	}
	path := s.place.Path(p.File)
	text, err := readAll(ctx, s.place, p.File, cmp.Or(p.Stored, p.Bytes))
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != p.SHA256 {
		return nil, fmt.Errorf("%s does not match the manifest: its SHA-256 differs", path)
	}
	clear, err := s.open(bytes.NewReader(text))
	if err == nil {
		text, err = io.ReadAll(clear)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	lines := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	for i, line := range lines {
		if !isUser(line) {
			return nil, fmt.Errorf("%s: line %d does not define a user", path, i+1)
		}
	}
	if len(lines) != p.Users {
		return nil, fmt.Errorf("%s has %d users, but the manifest lists %d", path, len(lines), p.Users)
	}
	return lines, nil
}
