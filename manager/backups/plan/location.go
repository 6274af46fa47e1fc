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

// Location is a backup location with its credentials, in the format of Redis Enterprise. Type
// determines which fields apply.
//
// It is stored as submitted instead of as a URL, so that clients read back the form that they sent
// and can submit it again.
type Location struct {
	Type string `json:"type"`
	// URL is any URL that the backup commands accept, such as s3://KEY:SECRET@BUCKET/PATH.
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
	// Filename selects one file in the location for an import.
	Filename string `json:"filename,omitempty"`

	// Owner is true if the system user running a manager set the location. Only then may it be an
	// arbitrary path or use that user's credentials on the machines. Other users could otherwise
	// gain that user's privileges by writing a file, or reach other hosts with that user's keys.
	Owner bool `json:"owner,omitempty"`
}

// hidden replaces secrets in responses. Sending a masked location back unchanged keeps its secrets.
const hidden = "***"

// fieldsByType lists the allowed fields of each type of location. The first one is required.
var fieldsByType = map[string][]string{
	"url":         {"url"},
	"sftp":        {"sftp_url", "key"},
	"s3":          {"bucket_name", "subdir", "access_key_id", "secret_access_key", "region_name"},
	"gs":          {"bucket_name", "subdir", "client_id", "client_email", "private_key_id", "private_key"},
	"abs":         {"container", "subdir", "account_name", "account_key", "sas_token"},
	"mount_point": {"path"},
}

// secrets returns the fields that responses must mask.
func (l *Location) secrets() []*string {
	return []*string{&l.Key, &l.SecretKey, &l.PrivateKey, &l.AccountKey, &l.SAS}
}

// ReadLocation parses a location in a request: a Redis Enterprise object, or a string with a URL or
// a path. was is the stored location or nil; it is returned if the request contains its masked
// form. For owner, see Location.Owner.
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

// check validates the location.
func (l *Location) check() *state.Problem {
	if problem := l.checkFields(); problem != nil {
		return problem
	}
	if l.Filename != "" && !filepath.IsLocal(l.Filename) {
		return invalid("filename: %.80q must be a relative path inside the location", l.Filename)
	}
	// With "..", the backup commands could reduce a URL to a local path, which would bypass the
	// restriction of paths to the Owner.
	if l.Type != "mount_point" && slices.Contains(strings.Split(l.Place("/", "/").Text, "/"), "..") {
		return invalid("the location must not contain \"..\": use its full path")
	}
	return nil
}

// checkFields validates the individual fields and their combinations.
func (l *Location) checkFields() *state.Problem {
	fields, known := fieldsByType[l.Type]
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
		panic("plan: " + err.Error()) // unreachable: all remaining fields are strings
	}
	delete(all, "type")
	return all
}

// archivable reports whether servers may write a log archive to the location. A path must be
// absolute, so that it is the same on all machines. SFTP requires Owner, because the servers can
// use their system user's SSH keys.
func (l *Location) archivable() bool {
	if l.Type == "mount_point" {
		return filepath.IsAbs(l.Path)
	}
	return l.Owner || l.Type != "sftp" && !strings.HasPrefix(strings.ToLower(l.URL), "sftp:")
}

// checkPath accepts a path inside the backups directory, and an absolute path only from the Owner.
func (l *Location) checkPath() *state.Problem {
	switch {
	case filepath.IsLocal(l.Path) || filepath.IsAbs(l.Path) && l.Owner:
		return nil
	case filepath.IsAbs(l.Path):
		return invalid("%.80q must be a path below \"backups\" in the managers' directories. Only the system user running a manager may choose another path, on that machine", l.Path)
	}
	return invalid("%.80q must be an absolute path, or a path below \"backups\" in the managers' directories", l.Path)
}

// plainOptions are the URL query options that any user may set. The others name local files or
// contain secrets.
var plainOptions = []string{"endpoint", "region"}

// checkURL validates a URL's syntax and, except for the Owner, rejects the use of local files and
// credentials. Its errors never quote the password. Other problems appear when the location is
// tested.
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

// parse parses a URL as the backup commands do: a password may contain characters that net/url
// requires to be escaped.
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

// Masked returns a copy of the location with its secrets hidden, for API responses.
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

// masked hides a URL's password and all query values except those of plainOptions.
func masked(text string) string {
	if text == "" {
		return ""
	}
	u, err := parse(text)
	if err != nil {
		return hidden // unreachable: the URL was validated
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

// Shown returns a short form of the location for display, without credentials.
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
		return l.Type // unreachable: the URL was validated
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
