package agekeys

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
)

// Header is how everything begins that is encrypted. Files that age has written as text (--armor) begin otherwise.
const Header = "age-encryption.org/v1\n"

// IsEncrypted reports whether a file that begins so is encrypted.
func IsEncrypted(begin []byte) bool { return bytes.HasPrefix(begin, []byte(Header)) }

var (
	// ErrNoIdentity is returned for what is encrypted when there are no identities.
	ErrNoIdentity = errors.New("it is encrypted: specify the key with --identity FILE")
	// ErrWrongIdentity is returned when it was encrypted for others.
	ErrWrongIdentity = errors.New("it was not encrypted for any of the given identities")
)

// Decrypt returns what r has in clear. An error of what it returns other than io.EOF means that r is damaged or not all of it there, or is one of
// r's own.
func Decrypt(r io.Reader, identities []age.Identity) (io.Reader, error) {
	if len(identities) == 0 {
		return nil, ErrNoIdentity
	}
	clear, err := age.Decrypt(r, identities...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, ErrWrongIdentity
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt: %w", err)
	}
	return clear, nil
}
