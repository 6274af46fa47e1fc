package plan

import (
	"cmp"
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

// This file passes a backup location to the commands that the manager runs as child processes. The
// API describes a Location as an object with fields for each kind of storage, whereas the commands
// take one URL or path. The "Owner" is the system user running a manager, whose own credentials
// other users of the API must not be able to use.

// Place is a location in the form that the backup commands accept. Text is a URL or a path. It is
// passed as the first line of a file, to keep secrets off the command line.
type Place struct {
	Text string
	// Files holds the contents of the key files that Text refers to, by file name suffix.
	Files map[string]string
}

// Place converts the location. secrets is the path prefix of key files: a directory with a trailing
// slash, or the start of a file name. Relative paths are resolved in backups.
func (l *Location) Place(secrets, backups string) *Place {
	p := &Place{Files: map[string]string{}}
	file := func(name, text string) string {
		p.Files[name] = text
		return url.QueryEscape(secrets + name)
	}
	switch l.Type {
	case "url":
		p.Text = l.URL
	case "sftp":
		p.Text = l.SFTP
		if l.Key != "" {
			p.option("key", file("sftp.key", strings.TrimSpace(l.Key)+"\n"))
		}
	case "s3":
		p.Text = "s3://" + login(l.AccessKey, l.SecretKey) + bucketPath(l.Bucket, l.Subdir)
		if l.Region != "" {
			p.option("region", url.QueryEscape(l.Region))
		}
	case "gs":
		p.Text = "gs://" + bucketPath(l.Bucket, l.Subdir)
		if l.PrivateKey != "" {
			account, err := json.Marshal(map[string]string{"type": "service_account", "client_id": l.ClientID, "client_email": l.ClientEmail,
				"private_key_id": l.PrivateKeyID, "private_key": l.PrivateKey, "token_uri": "https://oauth2.googleapis.com/token"})
			if err != nil {
				panic("plan: " + err.Error()) // unreachable: strings always marshal
			}
			p.option("credentials", file("google.json", string(account)))
		}
	case "abs":
		p.Text = "az://" + login(l.Account, cmp.Or(l.AccountKey, strings.TrimPrefix(l.SAS, "?"))) + bucketPath(l.Container, l.Subdir)
	case "mount_point":
		if p.Text = l.Path; !filepath.IsAbs(l.Path) {
			p.Text = filepath.Join(backups, l.Path)
		}
	}
	if l.Filename != "" {
		p.Below(l.Filename)
	}
	return p
}

// login returns the escaped "USER:PASSWORD@" part of a URL.
func login(user, password string) string {
	if user == "" {
		return ""
	}
	escape := func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
	if password == "" {
		return escape(user) + "@"
	}
	return escape(user) + ":" + escape(password) + "@"
}

// bucketPath returns the "BUCKET/PATH" part of a URL, with the path escaped.
func bucketPath(bucket, path string) string {
	return bucket + "/" + strings.TrimPrefix((&url.URL{Path: strings.Trim(path, "/")}).EscapedPath(), "/")
}

func (p *Place) option(name, value string) {
	by := "?"
	if strings.Contains(p.Text, "?") {
		by = "&"
	}
	p.Text += by + name + "=" + value
}

// Below appends a file or directory name to the path.
func (p *Place) Below(name string) {
	at, query, asks := p.Text, "", false
	if strings.Contains(at, "://") {
		at, query, asks = strings.Cut(at, "?")
		name = (&url.URL{Path: name}).EscapedPath()
	}
	if p.Text = strings.TrimSuffix(at, "/") + "/" + name; asks {
		p.Text += "?" + query
	}
}

// Hand writes the location to private files in the directory secrets, and returns the "@FILE"
// argument that passes it to a command. A non-empty name selects an entry inside the location. For
// a local path, Hand creates the location's directory if name is set, and otherwise backups if the
// path is relative.
func (l *Location) Hand(secrets, backups, name string) (string, error) {
	p := l.Place(secrets+"/", backups)
	if l.Type == "mount_point" && (name != "" || !filepath.IsAbs(l.Path)) {
		dir := backups
		if name != "" {
			dir = p.Text
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return "", err
		}
	}
	if name != "" {
		p.Below(name)
	}
	return p.write(secrets)
}

// write stores Text and Files in a private directory, and returns the "@FILE" argument.
func (p *Place) write(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	for name, text := range p.Files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	path := filepath.Join(dir, "place")
	return "@" + path, os.WriteFile(path, []byte(p.Text+"\n"), 0o600)
}

// Env returns overrides of the manager's environment for a command that uses the locations. Unless
// the Owner set all of them, the overrides hide the system user's SSH and cloud credentials. home
// must be a directory without such credentials.
func Env(home string, all ...*Location) []string {
	for _, l := range all {
		if l != nil && !l.Owner {
			return []string{"HOME=" + home, "SSH_AUTH_SOCK=", "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_SESSION_TOKEN=", "AWS_PROFILE=", "AWS_SHARED_CREDENTIALS_FILE=", "AWS_CONFIG_FILE=",
				"GOOGLE_APPLICATION_CREDENTIALS=", "AZURE_STORAGE_ACCOUNT=", "AZURE_STORAGE_KEY=", "AZURE_STORAGE_SAS_TOKEN="}
		}
	}
	return nil
}
