package place

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// awsAccount is a bucket and an STS on loopback, and a home directory that knows no others.
type awsAccount struct {
	t         *testing.T
	url, home string

	mu       sync.Mutex
	signedBy string        // the key and session token of the last S3 request
	calls    []string      // to STS
	lifetime time.Duration // of the credentials that STS issues
	stsError string        // "STATUS CODE" of the next reply of STS
	expired  bool          // S3 rejects the next request with ExpiredToken
}

// signingKey returns the access key and the session token of a request.
func signingKey(r *http.Request) string {
	key := regexp.MustCompile(`Credential=([^/]*)`).FindStringSubmatch(r.Header.Get("Authorization") + " Credential=")[1]
	return strings.TrimSpace(key + " " + r.Header.Get("X-Amz-Security-Token"))
}

func newAWSAccount(t *testing.T) *awsAccount {
	t.Helper()
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	a := &awsAccount{t: t, home: t.TempDir(), lifetime: time.Hour}
	t.Setenv("HOME", a.home)
	sts := httptest.NewServer(http.HandlerFunc(a.sts))
	t.Cleanup(sts.Close)
	t.Setenv("AWS_ENDPOINT_URL_STS", sts.URL)
	a.url = startS3With(t, func(w http.ResponseWriter, r *http.Request) bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.signedBy = signingKey(r)
		expired := a.expired
		a.expired = false
		return expired && s3Error(w, http.StatusBadRequest, "ExpiredToken")
	})
	return a
}

// sts issues credentials whose key is the role's ARN and whose token counts the calls.
func (a *awsAccount) sts(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	call := []string{r.FormValue("Action"), r.FormValue("RoleArn"), r.FormValue("RoleSessionName"), r.FormValue("WebIdentityToken"),
		r.FormValue("ExternalId"), r.FormValue("DurationSeconds"), signingKey(r)}
	a.calls = append(a.calls, strings.Join(strings.Fields(strings.Join(call, " ")), " "))
	var status int
	var code string
	if _, err := fmt.Sscan(a.stsError, &status, &code); err == nil {
		a.stsError = ""
		w.WriteHeader(status)
		fmt.Fprintf(w, "<ErrorResponse><Error><Code>%s</Code><Message>as planned</Message></Error></ErrorResponse>", code)
		return
	}
	fmt.Fprintf(w, `<%[1]sResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId>
<SecretAccessKey>hush</SecretAccessKey><SessionToken>t%d</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`,
		call[0], call[1], len(a.calls), time.Now().Add(a.lifetime).Format(time.RFC3339))
}

// file writes an executable file in the home directory and returns its path.
func (a *awsAccount) file(name, text string) string {
	a.t.Helper()
	path := filepath.Join(a.home, name)
	text = strings.ReplaceAll(text, "HOME", a.home)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o700)); err != nil {
		a.t.Fatal(err)
	}
	return path
}

// locked runs f while no server uses the fields.
func (a *awsAccount) locked(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
}

// TestAWSProfiles checks which credentials sign a request, and which calls to STS produce them.
func TestAWSProfiles(t *testing.T) {
	const keys = "aws_access_key_id = static\naws_secret_access_key = hush\n"
	for _, c := range []struct {
		name, config, credentials string
		want                      string // the key and token, or "error: " and a part of the error
		calls                     []string
	}{
		{"static keys", "", "[default]\n" + keys, "static", nil},
		{"process without arguments", "[default]\ncredential_process = HOME/keys", "", "process", nil},
		{"process with a quoted path", "[default]\ncredential_process = \"HOME/a b/keys\" \"-x\"", "", "process-x", nil},
		{"process with a lone quoted path", "", "[default]\ncredential_process = \"HOME/a b/keys\"", "process", nil},
		{"process that fails", "[default]\ncredential_process = false hush", "", "error: credential_process false failed", nil},
		{"process with other output", "[default]\ncredential_process = echo hush", "", "error: expected JSON", nil},
		{"role", "[default]\nrole_arn = r1\nsource_profile = base\nexternal_id = e\nduration_seconds = 900\nrole_session_name = s", "[base]\n" + keys,
			"r1 t1", []string{"AssumeRole r1 s e 900 static"}},
		{"role with its own keys as source", "[default]\nrole_arn = r1\nsource_profile = default", "[default]\n" + keys,
			"r1 t1", []string{"AssumeRole r1 quorate static"}},
		{"chain of roles", "[default]\nrole_arn = r2\nsource_profile = web\n[profile web]\nrole_arn = r1\nweb_identity_token_file = HOME/token", "",
			"r2 t2", []string{"AssumeRoleWithWebIdentity r1 quorate hush-jwt", "AssumeRole r2 quorate r1 t1"}},
		{"loop", "[default]\nrole_arn = r1\nsource_profile = b\n[profile b]\nrole_arn = r2\nsource_profile = default", "", "error: leads back", nil},
		{"missing source", "[default]\nrole_arn = r1\nsource_profile = base", "", `error: AWS profile "base"`, nil},
		{"role of the machine", "[default]\nrole_arn = r1\ncredential_source = Ec2InstanceMetadata", "", "error: not supported", nil},
		{"unusable role beside keys", "[default]\nrole_arn = r1\nsource_profile = default\nmfa_serial = m", "[default]\n" + keys, "static", nil},
		{"malformed file", "", "[default]\nhush", "error: cannot parse", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newAWSAccount(t)
			program := "#!/bin/sh\necho '{\"Version\":1,\"AccessKeyId\":\"process'$1'\",\"SecretAccessKey\":\"hush\"}'\n"
			for name, text := range map[string]string{".aws/config": c.config, ".aws/credentials": c.credentials, "token": "hush-jwt\n", "keys": program, "a b/keys": program} {
				a.file(name, text)
			}
			p, err := Open(a.url, Options{})
			for i := 0; i < 2 && err == nil; i++ { // the second request must reuse the credentials
				_, err = p.List(t.Context())
			}
			a.locked(func() {
				part, fails := strings.CutPrefix(c.want, "error: ")
				if fails && (err == nil || !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), "hush")) ||
					!fails && (err != nil || a.signedBy != c.want) || !slices.Equal(a.calls, c.calls) {
					t.Errorf("signed by %q after %q, error %v; want %q after %q", a.signedBy, a.calls, err, c.want, c.calls)
				}
			})
		})
	}
}

// TestWebIdentity uses the variables that EKS sets, through renewals and failures.
func TestWebIdentity(t *testing.T) {
	a := newAWSAccount(t)
	token := a.file("token", "first")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token)
	t.Setenv("AWS_ROLE_ARN", "role")
	t.Setenv("AWS_ROLE_SESSION_NAME", "pod")
	p := open(t, a.url)
	check := func(signedBy, token string) {
		t.Helper()
		_, err := p.List(t.Context())
		a.locked(func() {
			if err != nil || a.signedBy != signedBy || a.calls[len(a.calls)-1] != "AssumeRoleWithWebIdentity role pod "+token {
				t.Fatalf("signed by %q after %q, error %v; want %q", a.signedBy, a.calls, err, signedBy)
			}
		})
	}
	check("role t1", "first")
	a.file("token", "second")
	check("role t1", "first")
	a.locked(func() { a.expired, a.lifetime = true, -time.Hour }) // from now on each request needs new credentials
	check("role t2", "second")
	a.locked(func() { a.stsError = "503 ServiceUnavailable" })
	check("role t4", "second")
	a.locked(func() { a.stsError = "400 IDPCommunicationError" })
	check("role t6", "second")
	a.locked(func() { a.stsError = "403 AccessDenied" })
	if _, err := p.List(t.Context()); !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "assume role role") {
		t.Errorf("with a refusal: %v", err)
	}
	if err := os.Remove(token); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, a.url).Size(t.Context(), "file"); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing token passes for a missing object: %v", err)
	}
}

// TestSTSEndpoint checks the address that would be used, without contacting it.
func TestSTSEndpoint(t *testing.T) {
	newAWSAccount(t)
	t.Setenv("AWS_ENDPOINT_URL_STS", "")
	for region, want := range map[string]string{
		"": "https://sts.us-east-1.amazonaws.com/", "eu-west-1": "https://sts.eu-west-1.amazonaws.com/",
		"cn-north-1": "https://sts.cn-north-1.amazonaws.com.cn/", "other.test/": "",
	} {
		if got, _, err := (&awsLogin{region: region}).stsEndpoint(); got != want || (err != nil) != (want == "") {
			t.Errorf("region %q: %q, %v", region, got, err)
		}
	}
}

// TestSplitCommand checks quotes and backslashes.
func TestSplitCommand(t *testing.T) {
	for line, want := range map[string][]string{
		`a`: {"a"}, " a \t b ": {"a", "b"}, `"a b" 'c "d' ""`: {"a b", `c "d`, ""}, `a\ b "c\"\d" --e="f g"`: {"a b", `c"\d`, "--e=f g"},
		`a "b`: nil, `a\`: nil, ` `: nil,
	} {
		if got, err := splitCommand(line); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: got %q, %v", line, got, err)
		}
	}
}
