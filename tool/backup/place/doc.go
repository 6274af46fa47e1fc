// Package place reads and writes files in local and remote backup locations. [Open] returns the
// [Place] for a path or URL. docs/backup-locations.md describes the kinds of location.
//
// Each kind implements the small interface store, and has an entry in kinds. Everything else is
// shared: a [Writer] uploads in parts that can be repeated, a [Reader] resumes after a broken
// connection, and one policy limits the retries. Client libraries are therefore used only for
// single requests, without their own retry logic.
//
// The candidate libraries add the following to a binary of 41.1 MB (go build -ldflags="-s -w" for
// linux/amd64):
//
//	github.com/minio/minio-go/v7         1.8 MB
//	github.com/aws/aws-sdk-go-v2 (s3)    7.7 MB
//	github.com/pkg/sftp with x/crypto    0.6 MB
//	github.com/jlaffaye/ftp              0.1 MB
//	github.com/ncw/swift/v2              0.1 MB
//
// S3 uses minio-go instead of the larger AWS SDK. It also reads the configuration files of the AWS
// tools, and is designed for other S3-compatible stores. A custom request signer would save little,
// and would have to handle the differences between those stores.
package place
