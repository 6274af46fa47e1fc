package plan

import (
	"bytes"
	"encoding/json"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/state"
)

// Location is a place for backups, with what one needs to get in, in the words of Redis Enterprise. Which fields there are follows from the type.
//
// It is kept as somebody has sent it, and not as a URL: who asks for it gets back what he knows, and can send it again.
type Location struct {
	Type string `json:"type"`
	// URL is any that the program knows, such as s3://KEY:SECRET@BUCKET/PATH.
	URL string `json:"url,omitempty"`

	SFTP string `json:"sftp_url,omitempty"`
	Key  string `json:"key,omitempty"` // private, in PEM

	Subdir string `json:"subdir,omitempty"` // of a bucket or a container
	Bucket string `json:"bucket_name,omitempty"`

	AccessKey string `json:"access_key_id,omitempty"`
	SecretKey string `json:"secret_access_key,omitempty"`
	Region    string `json:"region_name,omitempty"`

	ClientID     string `json:"client_id,omitempty"`
	ClientEmail  string `json:"client_email,omitempty"`
	PrivateKeyID string `json:"private_key_id,omitempty"`
	PrivateKey   string `json:"private_key,omitempty"`

	Container  string `json:"container,omitempty"`
	Account    string `json:"account_name,omitempty"`
	AccountKey string `json:"account_key,omitempty"`
	SAS        string `json:"sas_token,omitempty"`

	Path string `json:"path,omitempty"`
	// Filename is one file of the place, from which data are imported.
	Filename string `json:"filename,omitempty"`

	// Owner: who runs a manager has named it, so that it may be any path, and have the keys that this user has on the machines. Others could gain the rights
	// of that user by a file in the right place, or write to other machines by his keys.
	Owner bool `json:"owner,omitempty"`
}

// hidden is what secrets are shown as. Who sends that back leaves them as they are.
const hidden = "***"

// typesOf are the fields that a location of each type can have, the first of which it needs.
var typesOf = map[string][]string{
	"url":         {"url"},
	"sftp":        {"sftp_url", "key"},
	"s3":          {"bucket_name", "subdir", "access_key_id", "secret_access_key", "region_name"},
	"gs":          {"bucket_name", "subdir", "client_id", "client_email", "private_key_id", "private_key"},
	"abs":         {"container", "subdir", "account_name", "account_key", "sas_token"},
	"mount_point": {"path"},
}

// secrets returns the fields that nobody gets to see.
func (l *Location) secrets() []*string {
	return []*string{&l.Key, &l.SecretKey, &l.PrivateKey, &l.AccountKey, &l.SAS}
}

// ReadLocation reads a place as a request has it: an object as in Redis Enterprise, or a text that is a URL or a path. was is the one that the request may
// bring back with its secrets hidden; nil: there is none. owner reports whether the request comes from who runs a manager.
func ReadLocation(text json.RawMessage, was *Location, owner bool) (*Location, *state.Problem) {
	l := &Location{}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte(`"`)) {
		place := ""
		if err := json.Unmarshal(text, &place); err != nil {
			return nil, invalid("expected a string")
		}
		if l.Type, l.URL = "url", place; !strings.Contains(place, "://") {
			l.Type, l.URL, l.Path = "mount_point", "", place
		}
	} else {
		d := json.NewDecoder(bytes.NewReader(text))
		d.DisallowUnknownFields()
		if err := d.Decode(l); err != nil {
			return nil, invalid("expected a URL, a path, or an object such as {\"type\":\"s3\",\"bucket_name\":\"b\",\"subdir\":\"orders\",\"access_key_id\":\"...\",\"secret_access_key\":\"...\"}")
		}
	}
	l.Owner = false
	if was != nil && *l == *was.Masked() {
		return was, nil
	}
	l.Owner = owner
	return l, l.check()
}

func invalid(format string, args ...any) *state.Problem {
	return state.Invalid("invalid_backup_location", "backup_location: "+format, args...)
}

// check returns what is wrong with a place, nil if nothing is.
func (l *Location) check() *state.Problem {
	if problem := l.checkFields(); problem != nil {
		return problem
	}
	if l.Filename != "" && !filepath.IsLocal(l.Filename) {
		return invalid("filename: %.80q must be a relative path inside the location", l.Filename)
	}
	// The program takes a URL that such steps lead out of for a path, and not only who runs a manager could have named it.
	if l.Type != "mount_point" && slices.Contains(strings.Split(l.Place("/", "/").Text, "/"), "..") {
		return invalid("the location must not contain \"..\": use its full path")
	}
	return nil
}

// checkFields looks at each field, and at those that belong together.
func (l *Location) checkFields() *state.Problem {
	fields, known := typesOf[l.Type]
	if !known {
		return invalid("type: %.40q must be url, sftp, s3, gs, abs or mount_point", l.Type)
	}
	given := l.given()
	for name := range given {
		if !slices.Contains(fields, name) && name != "filename" {
			return invalid("%s is not valid for the type %s, whose fields are %s", name, l.Type, strings.Join(fields, ", "))
		}
	}
	if given[fields[0]] == "" {
		return invalid("%s is required", fields[0])
	}
	for name, value := range given {
		if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r == 0x7f }) && name != "key" && name != "private_key" {
			return invalid("%s contains a control character", name)
		}
		if strings.Contains(value, hidden) {
			return invalid("the password or key is missing: *** refers to the stored one only if the rest of the location is unchanged")
		}
	}
	switch l.Type {
	case "url":
		return l.checkURL(l.URL)
	case "sftp":
		if !strings.HasPrefix(l.SFTP, "sftp://") {
			return invalid("sftp_url: must begin with sftp://")
		}
		return l.checkURL(l.SFTP)
	case "mount_point":
		return l.checkPath()
	case "s3":
		if (l.AccessKey == "" || l.SecretKey == "") && !l.Owner {
			return invalid("access_key_id and secret_access_key are required")
		}
	case "gs":
		if (l.ClientEmail == "" || l.PrivateKey == "") && !l.Owner {
			return invalid("client_email and private_key are required")
		}
	case "abs":
		if l.Account == "" || l.AccountKey == "" && l.SAS == "" {
			return invalid("account_name and either account_key or sas_token are required")
		}
	}
	return nil
}

// given returns the fields that aren't empty.
func (l *Location) given() (all map[string]string) {
	own := *l
	own.Type, own.Owner = "", false
	b, err := json.Marshal(&own)
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		panic("plan: " + err.Error()) // these are texts
	}
	delete(all, "type")
	return all
}

// archivable reports whether servers can write an archive there: on all machines it is the same place, and nobody has them use the SSH keys of their user
// who isn't that.
func (l *Location) archivable() bool {
	if l.Type == "mount_point" {
		return filepath.IsAbs(l.Path)
	}
	return l.Owner || l.Type != "sftp" && !strings.HasPrefix(strings.ToLower(l.URL), "sftp:")
}

// checkPath: a whole path means the same on all machines, and only who runs a manager can name one.
func (l *Location) checkPath() *state.Problem {
	switch {
	case filepath.IsLocal(l.Path) || filepath.IsAbs(l.Path) && l.Owner:
		return nil
	case filepath.IsAbs(l.Path):
		return invalid("%.80q must be a path below \"backups\" in the managers' directories. Only the system user running a manager may choose another path, on that machine", l.Path)
	}
	return invalid("%.80q must be an absolute path, or a path below \"backups\" in the managers' directories", l.Path)
}

// plainOptions are what a URL of anybody can have behind the question mark. Others name files of the machine, or are secrets.
var plainOptions = []string{"endpoint", "region"}

// checkURL refuses what the program couldn't read, without a word of the password. The program itself says more when it tries the place.
func (l *Location) checkURL(text string) *state.Problem {
	u, err := parse(text)
	if err != nil {
		return invalid("invalid URL: expected SCHEME://USER:PASSWORD@HOST/PATH; in a password, write %%2F for /, %%3F for ?, %%23 for # and %%25 for %%")
	}
	if l.Owner {
		return nil
	}
	for name := range u.Query() {
		if !slices.Contains(plainOptions, name) && u.Scheme != "https" && u.Scheme != "http" {
			return invalid("the option %.40q refers to a local file or a key: only the system user running a manager may set it, on that machine", name)
		}
	}
	_, password := u.User.Password()
	if !password && l.Key == "" && slices.Contains([]string{"s3", "gs", "az", "sftp"}, u.Scheme) {
		return invalid("the user and the password or key are missing: %s://USER:PASSWORD@... Only the system user running a manager may rely on that machine's credentials", u.Scheme)
	}
	return nil
}

// parse reads a URL as the program does: a password may have characters that package url wants encoded.
func parse(text string) (*url.URL, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	host, tail := rest, ""
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		host, tail = rest[:i], rest[i:]
	}
	var user *url.Userinfo
	if at := strings.LastIndexByte(host, '@'); at >= 0 {
		name, password, both := strings.Cut(host[:at], ":")
		if user = url.User(name); both {
			user = url.UserPassword(name, password)
		}
		host = host[at+1:]
	}
	u, err := url.Parse(strings.ToLower(scheme) + "://" + host + tail)
	if err == nil && u.Host == "" {
		err = url.InvalidHostError(host)
	}
	if err == nil {
		u.User = user
	}
	return u, err
}

// Masked returns the place as the API answers it, without secrets.
func (l *Location) Masked() *Location {
	if l == nil {
		return nil
	}
	seen := *l
	seen.URL, seen.SFTP, seen.Owner = masked(l.URL), masked(l.SFTP), false
	for _, secret := range seen.secrets() {
		if *secret != "" {
			*secret = hidden
		}
	}
	return &seen
}

// masked hides the password of a URL, and what is behind its question mark if that can be a key.
func masked(text string) string {
	if text == "" {
		return ""
	}
	u, err := parse(text)
	if err != nil {
		return hidden // never: it was checked
	}
	at := u.Host + u.EscapedPath()
	if password, is := u.User.Password(); is && password != "" {
		at = u.User.Username() + ":" + hidden + "@" + at
	} else if u.User != nil {
		at = u.User.Username() + "@" + at
	}
	if u.RawQuery != "" {
		var all []string
		for option := range strings.SplitSeq(u.RawQuery, "&") {
			if name, _, _ := strings.Cut(option, "="); !slices.Contains(plainOptions, name) {
				option = name + "=" + hidden
			}
			all = append(all, option)
		}
		at += "?" + strings.Join(all, "&")
	}
	return u.Scheme + "://" + at
}

// Shown returns the place in a few words for people, without who may get in.
func (l *Location) Shown() string {
	if l == nil {
		return ""
	}
	switch l.Type {
	case "s3", "gs":
		return l.Type + "://" + path.Join(l.Bucket, l.Subdir, l.Filename)
	case "abs":
		return "az://" + path.Join(l.Container, l.Subdir, l.Filename)
	case "mount_point":
		return path.Join(l.Path, l.Filename)
	}
	u, err := parse(l.URL + l.SFTP)
	if err != nil {
		return l.Type // never: it was checked
	}
	return u.Scheme + "://" + path.Join(u.Host, u.Path, l.Filename)
}

// WithoutSecrets returns the location, or a directory in it, for a command that a person types: it
// has no credentials, but it keeps the options that select the service.
func (l *Location) WithoutSecrets(below string) string {
	p := &Place{Text: l.Shown()}
	if below != "" {
		p.Below(below)
	}
	if u, err := parse(l.Place("", "").Text); err == nil && l.Type != "mount_point" {
		for _, name := range plainOptions {
			if value := u.Query().Get(name); value != "" {
				p.option(name, value)
			}
		}
	}
	return p.Text
}
