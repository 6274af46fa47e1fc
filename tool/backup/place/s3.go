package place

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// bucket is the store for a path in an S3 or S3-compatible bucket. Directories are key prefixes.
type bucket struct {
	client       minio.Core
	keys         *credentials.Credentials
	bucket, path string
	partBytes    int // the size of all parts of an upload; 0: they grow
}

func openS3(u *url.URL, o Options) (store, error) {
	query := u.Query()
	if err := checkQuery(query, "endpoint=URL, region=NAME and part_size=SIZE", "endpoint", "region", "part_size"); err != nil {
		return nil, err
	}
	profile, err := awsConfig(awsProfileName())
	if err != nil {
		return nil, err
	}
	endpoint := cmp.Or(query.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), profile["endpoint_url"])
	region := cmp.Or(query.Get("region"), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), profile["region"])
	host, secure := "s3.amazonaws.com", true
	if endpoint != "" {
		if !strings.Contains(endpoint, "://") {
			endpoint = "https://" + endpoint
		}
		e, err := url.Parse(endpoint)
		if err != nil || e.Host == "" || e.User != nil || strings.Trim(e.Path, "/") != "" || e.Scheme != "http" && e.Scheme != "https" {
			return nil, errors.New("invalid S3 endpoint: expected https://HOST:PORT")
		}
		host, secure, region = e.Host, e.Scheme == "https", cmp.Or(region, "us-east-1")
	}
	partBytes, err := fixedPartSize(query.Get("part_size"), host)
	if err != nil {
		return nil, err
	}
	t, err := transport(o.Timeout, os.Getenv("AWS_CA_BUNDLE"))
	if err != nil {
		return nil, err
	}
	login := &awsLogin{client: &http.Client{Transport: t}, region: query.Get("region"), o: o}
	keys, err := login.keys(u.User)
	if err != nil {
		return nil, err
	}
	// The library makes only one attempt, because withRetries handles retries.
	c, err := minio.NewCore(host, &minio.Options{Creds: keys, Secure: secure, Region: region, Transport: t, MaxRetries: 1})
	if err != nil {
		return nil, err
	}
	return &bucket{client: *c, keys: keys, bucket: u.Host, path: strings.Trim(u.Path, "/"), partBytes: partBytes}, nil
}

func (b *bucket) file(name string) string { return strings.Trim(b.path+"/"+name, "/") }

// retryableCodes are the error codes that are temporary whatever the HTTP status: RequestTimeout has
// status 400, and CompleteMultipartUpload reports errors with status 200. The list is that of
// minio-go's retry.go, plus two codes for which the S3 API reference says to try again.
var retryableCodes = map[string]bool{
	"RequestError": true, "RequestTimeout": true, "InternalError": true, "ExpiredToken": true, "ExpiredTokenException": true,
	"Throttling": true, "ThrottlingException": true, "RequestLimitExceeded": true, "RequestThrottled": true,
	"SlowDown": true, "SlowDownRead": true, "SlowDownWrite": true,
	"ServiceUnavailable": true, "OperationAborted": true,
}

// statusClientClosed is nginx's status for a request that it saw end early.
const statusClientClosed = 499

// classifyError marks an S3 error as temporary, as a permission error or as a missing file.
func (b *bucket) classifyError(err error) error {
	a := minio.ToErrorResponse(err)
	if strings.HasPrefix(a.Code, "ExpiredToken") {
		b.keys.Expire() // the retry fetches new credentials
	}
	switch {
	case errors.Is(err, fs.ErrNotExist): // a file with credentials, which must not pass for a missing object
		return temporaryError{errors.New(err.Error())}
	case err == nil || errors.As(err, new(renewalError)):
		return err
	case a.Code == minio.NoSuchKey:
		return fs.ErrNotExist
	case retryableCodes[a.Code], a.StatusCode >= 500 && a.StatusCode != http.StatusInsufficientStorage,
		a.StatusCode == http.StatusTooManyRequests, a.StatusCode == http.StatusRequestTimeout, a.StatusCode == statusClientClosed:
		return retryLater(fmt.Errorf("%w (%s)", err, a.Code))
	case a.StatusCode == http.StatusUnauthorized || a.StatusCode == http.StatusForbidden:
		return permissionError{fmt.Errorf("%w (%s)", err, a.Code)}
	case a.Code != "":
		return fmt.Errorf("%w (%s)", err, a.Code)
	}
	return temporaryError{err} // There was no response, and the library hides the error's type.
}

func (b *bucket) open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	if b.file(name) == "" { // The bucket itself is not a file.
		return nil, 0, fs.ErrNotExist
	}
	var o minio.GetObjectOptions
	if at > 0 {
		if err := o.SetRange(at, 0); err != nil {
			return nil, 0, err
		}
	}
	body, info, header, err := b.client.GetObject(ctx, b.bucket, b.file(name), o)
	if err != nil {
		return nil, 0, b.classifyError(err)
	}
	if at > 0 && header.Get("Content-Range") == "" {
		return nil, 0, errors.Join(errors.New("the store sent the whole file instead of the requested range"), body.Close())
	}
	return body, at + info.Size, nil
}

// maxFiles limits a listing. A log archive of many shards can have several hundred thousand files.
const maxFiles = 1_000_000

func (b *bucket) list(ctx context.Context, dir string) (files []File, err error) {
	prefix := listPrefix(b.path, dir)
	for o := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: prefix}) {
		if o.Err != nil {
			return nil, b.classifyError(o.Err)
		}
		name, dir := strings.CutSuffix(strings.TrimPrefix(o.Key, prefix), "/")
		if name == "" && dir || o.Key == prefix {
			continue // Some programs create an empty object as a directory marker.
		}
		if files = append(files, File{Name: name, Size: o.Size, Dir: dir, Changed: o.LastModified}); len(files) > maxFiles {
			return nil, fmt.Errorf("there are more than %d files", maxFiles)
		}
	}
	return files, ctx.Err() // The iterator ends silently if ctx does.
}

func (b *bucket) remove(ctx context.Context, name string) error {
	err := b.classifyError(b.client.RemoveObject(ctx, b.bucket, b.file(name), minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b *bucket) close() error { return nil }

// s3File uploads a file with PutObject if it has one piece, and otherwise as a multipart upload.
type s3File struct {
	b     *bucket
	name  string
	id    string // The multipart upload's ID, or "" if none has started.
	token string // The value of uploadHeader.
	parts []minio.CompletePart
}

// uploadHeader is the metadata that tells a multipart upload's object from an earlier one.
const uploadHeader = "X-Amz-Meta-Quorate"

func (b *bucket) begin(name string) (upload, error) { return &s3File{b: b, name: b.file(name)}, nil }

// putOptions applies to all uploads.
var putOptions = minio.PutObjectOptions{ContentType: "application/octet-stream", DisableContentSha256: true}

func (f *s3File) put(ctx context.Context, p piece) (err error) {
	if p.number >= maxParts {
		return fmt.Errorf("the file is larger than the %d bytes that fit into %d parts: %s", p.at, maxParts, partSizeUsage)
	}
	sum := sha256.Sum256(p.bytes) // The store verifies the data against this.
	// A bucket with Object Lock requires Content-MD5 or an x-amz-checksum header, and every store
	// understands the first.
	digest := md5.Sum(p.bytes)
	contentMD5 := base64.StdEncoding.EncodeToString(digest[:])
	body, size, checksum := bytes.NewReader(p.bytes), int64(len(p.bytes)), hex.EncodeToString(sum[:])
	if p.last && p.number == 0 {
		_, err = f.b.client.PutObject(ctx, f.b.bucket, f.name, body, size, contentMD5, checksum, putOptions)
		return f.b.classifyError(err)
	}
	if f.id == "" {
		f.token = rand.Text()
		o := putOptions
		o.UserMetadata = map[string]string{uploadHeader: f.token}
		if f.id, err = f.b.client.NewMultipartUpload(ctx, f.b.bucket, f.name, o); err != nil {
			return f.b.classifyError(err)
		}
	}
	part, err := f.b.client.PutObjectPart(ctx, f.b.bucket, f.name, f.id, p.number+1, body, size, minio.PutObjectPartOptions{Md5Base64: contentMD5, Sha256Hex: checksum, DisableContentSha256: true})
	if err == nil {
		f.parts = append(f.parts, minio.CompletePart{PartNumber: p.number + 1, ETag: part.ETag})
	}
	return f.b.classifyError(err)
}

func (f *s3File) finish(ctx context.Context, size int64) error {
	if f.id == "" {
		return nil
	}
	_, err := f.b.client.CompleteMultipartUpload(ctx, f.b.bucket, f.name, f.id, f.parts, putOptions)
	// An earlier attempt may have completed the upload, although its response was lost.
	if minio.ToErrorResponse(err).Code == minio.NoSuchUpload {
		info, bad := f.b.client.StatObject(ctx, f.b.bucket, f.name, minio.StatObjectOptions{})
		if bad == nil && info.Size == size && info.Metadata.Get(uploadHeader) == f.token {
			return nil
		}
	}
	if minio.ToErrorResponse(err).Code == "InvalidPart" && f.pieceSize(len(f.parts)-1) != f.pieceSize(0) {
		return fmt.Errorf("%w: if the store requires parts of equal size, %s", f.b.classifyError(err), partSizeUsage)
	}
	return f.b.classifyError(err)
}

func (f *s3File) abort(ctx context.Context) error {
	if f.id == "" {
		return nil
	}
	return f.b.classifyError(f.b.client.AbortMultipartUpload(ctx, f.b.bucket, f.name, f.id))
}
