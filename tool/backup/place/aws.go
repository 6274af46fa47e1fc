package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// This file finds the AWS credentials for a backup location in S3. They come from the same sources
// as those of the AWS CLI, except for metadata addresses, which are never contacted. minio-go reads
// static keys and SSO profiles. It ignores role_arn and cannot run every credential_process, so
// aws_sts.go and aws_process.go do that. The AWS SDK covers all of them, but is several times as
// large (see doc.go) and falls back to the metadata address.

// awsLogin finds the credentials that sign S3 requests.
type awsLogin struct {
	client *http.Client
	region string // from the URL; used for STS only if neither the environment nor the profile has one
	o      Options
}

// keys returns the first credentials that are configured: those in the URL, keys in the
// environment, the selected profile, or a web identity in the environment.
func (l *awsLogin) keys(given *url.Userinfo) (*credentials.Credentials, error) {
	if given != nil {
		secret, _ := given.Password()
		if given.Username() == "" || secret == "" {
			return nil, errors.New("invalid credentials in the URL: expected s3://KEY:SECRET@BUCKET/PATH")
		}
		return credentials.NewStaticV4(given.Username(), secret, ""), nil
	}
	if keys := credentials.NewEnvAWS(); l.check(keys) == nil {
		return keys, nil
	}
	keys, err := l.profileKeys(awsProfileName(), nil)
	if err == nil {
		return keys, nil
	}
	if file := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"); file != "" && errors.Is(err, errNoAWSKeys) {
		if os.Getenv("AWS_ROLE_ARN") == "" {
			return nil, errors.New("AWS_WEB_IDENTITY_TOKEN_FILE is set without AWS_ROLE_ARN: set it to the role to assume")
		}
		return l.assume(awsRole{arn: os.Getenv("AWS_ROLE_ARN"), session: os.Getenv("AWS_ROLE_SESSION_NAME"), tokenFile: file})
	}
	return nil, fmt.Errorf("no AWS credentials: %w. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "+
		"configure a profile in ~/.aws, or put KEY:SECRET@ into the URL", err)
}

// errNoAWSKeys is returned for a profile that does not exist or names no source of credentials.
var errNoAWSKeys = errors.New("no credentials are configured")

// check returns an error unless keys yields a complete key pair now.
func (l *awsLogin) check(keys *credentials.Credentials) error {
	v, err := keys.GetWithContext(&credentials.CredContext{Client: l.client})
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		return errNoAWSKeys
	}
	return err
}

// profileKeys returns the credentials of a profile. chain lists the profiles that led to it through
// source_profile.
func (l *awsLogin) profileKeys(name string, chain []string) (*credentials.Credentials, error) {
	profile, err := awsProfile(name)
	if err != nil {
		return nil, err
	}
	static := profile["aws_access_key_id"] != "" || profile["aws_secret_access_key"] != ""
	// As in the AWS CLI, the static keys of a source profile take precedence over its own role.
	if profile["role_arn"] == "" || static && len(chain) > 0 {
		return l.ownKeys(name, profile)
	}
	role := awsRole{arn: profile["role_arn"], session: profile["role_session_name"], externalID: profile["external_id"],
		seconds: profile["duration_seconds"], tokenFile: profile["web_identity_token_file"]}
	source := profile["source_profile"]
	switch {
	case role.tokenFile != "":
		return l.assume(role)
	case slices.Contains(chain, name):
		return nil, fmt.Errorf("source_profile leads back to AWS profile %q, which has no keys of its own", name)
	case source != "" && profile["mfa_serial"] == "":
		if role.source, err = l.profileKeys(source, append(chain, name)); err != nil {
			// The cause is not wrapped: a broken role must not look like an empty profile.
			return nil, fmt.Errorf("source_profile of AWS profile %q: %s", name, err.Error())
		}
		return l.assume(role)
	}
	unusable := fmt.Errorf("cannot assume the role of AWS profile %q: it needs source_profile or web_identity_token_file; mfa_serial and credential_source are not supported", name)
	keys, err := l.ownKeys(name, profile)
	if err != nil {
		return nil, unusable
	}
	l.o.Say("warning: %v. Using the profile's own credentials", unusable)
	return keys, nil
}

// ownKeys returns the credentials of a profile without regard to its role: static keys, SSO, or the
// output of credential_process.
func (l *awsLogin) ownKeys(name string, profile map[string]string) (*credentials.Credentials, error) {
	var keys *credentials.Credentials
	switch {
	case cmp.Or(profile["aws_access_key_id"], profile["aws_secret_access_key"], profile["sso_role_name"], profile["sso_session"], profile["sso_start_url"]) != "":
		keys = credentials.NewFileAWSCredentials("", name)
	case profile["credential_process"] != "":
		keys = l.renewed(func(ctx context.Context) (credentials.Value, error) {
			return runCredentialProcess(ctx, profile["credential_process"])
		})
	default:
		return nil, fmt.Errorf("AWS profile %q: %w", name, errNoAWSKeys)
	}
	if err := l.check(keys); err != nil {
		return nil, fmt.Errorf("AWS profile %q: %w", name, err)
	}
	return keys, nil
}

func awsProfileName() string { return cmp.Or(os.Getenv("AWS_PROFILE"), "default") }

// awsConfig returns the settings of a profile in the configuration file.
func awsConfig(name string) (map[string]string, error) {
	sections := []string{"profile " + name}
	if name == "default" {
		sections = []string{name, "profile " + name}
	}
	return awsSections("AWS_CONFIG_FILE", "config", sections...)
}

// awsProfile returns the settings of a profile. Those in the credentials file override those in the
// configuration file.
func awsProfile(name string) (map[string]string, error) {
	profile, err := awsConfig(name)
	if err != nil {
		return nil, err
	}
	secrets, err := awsSections("AWS_SHARED_CREDENTIALS_FILE", "credentials", name)
	maps.Copy(profile, secrets)
	return profile, err
}

// awsSections merges sections of the file that an environment variable names, by default of a file
// in ~/.aws. A missing file is empty.
func awsSections(variable, file string, sections ...string) (map[string]string, error) {
	path := os.Getenv(variable)
	if path == "" {
		home, _ := os.UserHomeDir() // Without a home directory, the path is relative.
		path = filepath.Join(home, ".aws", file)
	}
	settings := map[string]string{}
	f, err := ini.Load(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return settings, nil
	case errors.As(err, new(*fs.PathError)):
		return nil, err
	case err != nil: // the parser's error quotes the line, which may hold a key
		return nil, fmt.Errorf("cannot parse %s: expected [profile] headings and name = value lines", path)
	}
	for _, s := range sections {
		maps.Copy(settings, f.Section(s).KeysHash())
	}
	return settings, nil
}

// unexpiringFor is how long credentials without an expiry time are cached, so that a running server
// notices when they are rotated.
const unexpiringFor = time.Minute

// renewingKeys is a credentials.Provider that fetches new credentials before the old ones expire.
// credentials.Credentials serializes its calls.
type renewingKeys struct {
	credentials.Expiry
	fetch   func(context.Context) (credentials.Value, error)
	timeout time.Duration
}

// renewed returns credentials that call fetch on first use and whenever they are about to expire.
func (l *awsLogin) renewed(fetch func(context.Context) (credentials.Value, error)) *credentials.Credentials {
	return credentials.New(&renewingKeys{fetch: fetch, timeout: l.o.Timeout})
}

// Retrieve implements credentials.Provider.
func (r *renewingKeys) Retrieve() (credentials.Value, error) { return r.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider.
func (r *renewingKeys) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if cc != nil && cc.Context != nil {
		ctx = cc.Context
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	v, err := r.fetch(ctx)
	if err != nil {
		return credentials.Value{}, renewalError{err}
	}
	v.SignerType = credentials.SignatureV4
	r.SetExpiration(cmp.Or(v.Expiration, time.Now().Add(unexpiringFor)), credentials.DefaultExpiryWindow)
	return v, nil
}

// renewalError is a failure to obtain credentials. Its cause already tells whether a retry can help.
type renewalError struct{ error }

func (e renewalError) Unwrap() error { return e.error }
