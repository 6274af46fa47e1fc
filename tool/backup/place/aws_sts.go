package place

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// If a backup location in S3 is accessed through an IAM role, temporary credentials come from the
// AWS Security Token Service (STS). AssumeRole and AssumeRoleWithWebIdentity requests are made
// here, with minio-go's signer. Its own STS clients drop the HTTP status, which decides about
// retries, and cannot name the session of a web identity, which trust policies may require.

// awsRole is an IAM role, and the proof of identity with which it is assumed.
type awsRole struct {
	arn, session        string
	externalID, seconds string                   // optional
	tokenFile           string                   // holds a web identity token; "": use source
	source              *credentials.Credentials // signs the request
}

// awsTemporaryKeys are credentials as STS (in XML) and credential_process (in JSON) return them.
type awsTemporaryKeys struct {
	AccessKeyID     string `json:"AccessKeyId" xml:"AccessKeyId"`
	SecretAccessKey string
	SessionToken    string
	Expiration      time.Time
}

func (k awsTemporaryKeys) complete() bool { return k.AccessKeyID != "" && k.SecretAccessKey != "" }

func (k awsTemporaryKeys) value() credentials.Value {
	return credentials.Value{AccessKeyID: k.AccessKeyID, SecretAccessKey: k.SecretAccessKey, SessionToken: k.SessionToken, Expiration: k.Expiration}
}

// assume returns the credentials of a role. STS is not contacted before they are used.
func (l *awsLogin) assume(role awsRole) (*credentials.Credentials, error) {
	endpoint, region, err := l.stsEndpoint()
	if err != nil {
		return nil, err
	}
	return l.renewed(func(ctx context.Context) (credentials.Value, error) {
		r, err := l.stsRequest(ctx, role, endpoint, region)
		var keys awsTemporaryKeys
		if err == nil {
			keys, err = l.stsKeys(r)
		}
		if err != nil {
			return credentials.Value{}, fmt.Errorf("assume role %s: %w", role.arn, withoutURL(err))
		}
		return keys.value(), nil
	}), nil
}

// stsEndpoint returns the URL of STS and the region to sign for. The endpoint in the URL of a backup
// location is never used: whoever may choose a location must not receive this machine's token.
func (l *awsLogin) stsEndpoint() (endpoint, region string, err error) {
	profile, err := awsConfig(awsProfileName())
	if err != nil {
		return "", "", err
	}
	region = cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), profile["region"], l.region, "us-east-1")
	if strings.Trim(region, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return "", "", fmt.Errorf("invalid AWS region %.40q: expected a name such as eu-west-1", region)
	}
	regional := "https://sts." + region + ".amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		regional += ".cn"
	}
	endpoint = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"), profile["endpoint_url"], regional)
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	if u, err := url.Parse(endpoint); err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return "", "", errors.New("invalid STS endpoint: set AWS_ENDPOINT_URL_STS to https://HOST:PORT")
	}
	return strings.TrimSuffix(endpoint, "/") + "/", region, nil
}

// stsRequest builds an AssumeRole or AssumeRoleWithWebIdentity request.
func (l *awsLogin) stsRequest(ctx context.Context, role awsRole, endpoint, region string) (*http.Request, error) {
	form := url.Values{"Action": {"AssumeRole"}, "Version": {credentials.STSVersion}, "RoleArn": {role.arn}, "RoleSessionName": {cmp.Or(role.session, "quorate")}}
	if role.seconds != "" {
		form.Set("DurationSeconds", role.seconds)
	}
	if role.tokenFile != "" {
		token, err := os.ReadFile(role.tokenFile) // each time, because Kubernetes rotates it
		if err != nil {
			return nil, fmt.Errorf("read the web identity token: %w", err)
		}
		form.Set("Action", "AssumeRoleWithWebIdentity")
		form.Set("WebIdentityToken", strings.TrimSpace(string(token)))
	} else if role.externalID != "" {
		form.Set("ExternalId", role.externalID)
	}
	body := form.Encode()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if role.tokenFile != "" {
		return r, nil
	}
	source, err := role.source.GetWithContext(&credentials.CredContext{Client: l.client, Context: ctx})
	if err != nil {
		return nil, err
	}
	r.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(body))))
	if source.SessionToken != "" {
		r.Header.Set("X-Amz-Security-Token", source.SessionToken)
	}
	return signer.SignV4STS(*r, source.AccessKeyID, source.SecretAccessKey, region), nil
}

// stsKeys sends a request to STS and returns the credentials in the response.
func (l *awsLogin) stsKeys(r *http.Request) (awsTemporaryKeys, error) {
	a, err := l.client.Do(r)
	if err != nil {
		return awsTemporaryKeys{}, err
	}
	defer a.Body.Close()
	text, err := io.ReadAll(io.LimitReader(a.Body, 1<<20))
	if err != nil {
		return awsTemporaryKeys{}, err
	}
	var reply struct {
		Role  awsTemporaryKeys `xml:"AssumeRoleResult>Credentials"`
		Web   awsTemporaryKeys `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
		Error struct{ Code, Message string }
	}
	malformed := xml.Unmarshal(text, &reply)
	if a.StatusCode != http.StatusOK {
		code := reply.Error.Code
		err := statusError(a, strings.TrimSpace(code+" "+reply.Error.Message))
		if retryableCodes[code] || code == "IDPCommunicationError" {
			err = retryLater(err)
		}
		return awsTemporaryKeys{}, err
	}
	keys := cmp.Or(reply.Role, reply.Web)
	if malformed != nil || !keys.complete() {
		return awsTemporaryKeys{}, fmt.Errorf("the response of %s contains no credentials: check that it is an STS endpoint", r.URL.Host)
	}
	return keys, nil
}
