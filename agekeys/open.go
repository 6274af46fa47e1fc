package agekeys

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
)

// This file recognizes and decrypts the files of encrypted backups and log archives. They use the
// age format, in which a private key is called an identity.

// Header is the first line of a binary age file. ASCII-armored files (--armor) start differently.
const Header = "age-encryption.org/v1\n"

// IsEncrypted reports whether begin is the start of a binary age file.
func IsEncrypted(begin []byte) bool { return bytes.HasPrefix(begin, []byte(Header)) }

var (
	// ErrNoIdentity means that a file is encrypted and no identities were given.
	ErrNoIdentity = errors.New("it is encrypted: specify the key with --identity FILE")
	// ErrWrongIdentity means that none of the given identities can decrypt a file.
	ErrWrongIdentity = errors.New("it was not encrypted for any of the given identities")
)

// Decrypt returns a reader of r's plaintext. A read error other than io.EOF either comes from r, or
// means that the ciphertext is damaged or truncated.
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
