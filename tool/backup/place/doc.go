// Package place reads and writes files in local and remote backup locations.
// docs/backup-locations.md describes the kinds of location.
//
// What a kind of place has to do is store, in place.go. There is a file for each kind, and a line in kinds. All else is the same everywhere: a
// file is sent in pieces that can be sent again (write.go), it is read on from where a connection broke (read.go), and again.go says for how
// long that is tried. So libraries are used for single requests, without what they have for trying again.
//
// Some kinds need more than one file. For S3, s3_parts.go chooses the size of parts, and aws.go finds
// credentials, with aws_sts.go for roles and aws_process.go for credential_process. For FTP,
// ftp_stream.go uploads to servers that cannot restart a transfer, and ftp_times.go finds modification
// times without MLSD. For SFTP, ssh_hosts.go verifies host keys and host certificates.
//
// What the libraries add to the program (go build -ldflags="-s -w" for linux/amd64, 41.1 MB without):
//
//	github.com/minio/minio-go/v7         1.8 MB
//	github.com/aws/aws-sdk-go-v2 (s3)    7.7 MB
//	github.com/pkg/sftp with x/crypto    0.6 MB
//	github.com/jlaffaye/ftp              0.1 MB
//	github.com/ncw/swift/v2              0.1 MB
//
// minio-go reads the files of AWS's tools as well, and other stores than AWS's are what it is made for. A signer of our own would save little,
// and the answers of all those stores would be ours to learn.
package place
