package agekeys

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"golang.org/x/crypto/ssh"
)

// This file reads the keys with which backups and log archives are encrypted in the age format. In
// age's terms, a recipient is a public key, and an identity is a private key.

// maxKeyFileSize is the size limit of a key file, in bytes.
const maxKeyFileSize = 1 << 20

var errSecret = errors.New("a private key was given in place of a recipient or file name: " +
	"to encrypt, use its public key; to decrypt, name the file that contains it")

// hasSecret reports whether text contains a private key, which errors must not quote. The key need
// not be at the start, because callers may prepend a directory.
func hasSecret(text string) bool {
	return strings.Contains(text, "AGE-SECRET-KEY-") || strings.Contains(text, "PRIVATE KEY-----")
}

// Recipients parses public keys. Each text is either a recipient, such as age1..., or the path of a
// file with one recipient per line. It returns nil for no texts.
func Recipients(texts ...string) (all []age.Recipient, err error) {
	for _, text := range texts {
		if isRecipient(text) {
			r, err := parseRecipient(text)
			if err != nil && hasSecret(text) {
				return nil, errSecret
			}
			if err != nil {
				return nil, fmt.Errorf("recipient %.80q: %w", text, err)
			}
			all = append(all, r)
			continue
		}
		more, err := recipientsIn(text)
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	if len(all) > 0 { // age rejects incompatible kinds of recipients only when it encrypts.
		if _, err := age.Encrypt(io.Discard, all...); err != nil {
			return nil, fmt.Errorf("recipients: %w", err)
		}
	}
	return all, nil
}

func isRecipient(text string) bool {
	return strings.HasPrefix(text, "age1") || strings.HasPrefix(text, "ssh-")
}

func parseRecipient(text string) (age.Recipient, error) {
	switch {
	case strings.HasPrefix(text, "ssh-"):
		//lint:ignore SA1019 Released versions accept such keys.
		return agessh.ParseRecipient(text)
	case strings.HasPrefix(text, "age1pq1"):
		return age.ParseHybridRecipient(text)
	}
	//lint:ignore SA1019 Released versions accept such keys.
	return age.ParseX25519Recipient(text)
}

// recipientsIn parses a file of recipients. Its errors never quote the content, because the user
// may have named a file of secrets by mistake.
func recipientsIn(path string) (all []age.Recipient, err error) {
	text, err := read(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%.80q is neither a recipient, such as age1..., nor a file of recipients", path)
	}
	if err != nil {
		return nil, err
	}
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#':
			continue
		case strings.HasPrefix(line, "AGE-SECRET-KEY-"):
			return nil, fmt.Errorf("%s has a secret identity in line %d: recipients begin with age1; print them with age-keygen -y FILE", path, n)
		}
		r, err := parseRecipient(line)
		if err != nil || !isRecipient(line) {
			return nil, fmt.Errorf("%s has no recipient in line %d", path, n)
		}
		all = append(all, r)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no recipients", path)
	}
	return all, nil
}

// Identities reads private keys from files written by age-keygen or ssh-keygen. It returns nil for
// no paths.
func Identities(paths ...string) (all []age.Identity, err error) {
	for _, path := range paths {
		text, err := read(path)
		if err != nil {
			return nil, err
		}
		more, err := parseIdentities(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, more...)
	}
	return all, nil
}

func parseIdentities(text []byte) ([]age.Identity, error) {
	if text = bytes.TrimSpace(text); IsEncrypted(text) || bytes.HasPrefix(text, []byte("-----BEGIN AGE")) {
		return nil, errors.New("the identity file is itself encrypted: decrypt it into another file with age -d")
	}
	if !bytes.HasPrefix(text, []byte("-----BEGIN")) {
		return age.ParseIdentities(bytes.NewReader(text)) // Its errors do not quote the keys.
	}
	key, err := agessh.ParseIdentity(text)
	if errors.As(err, new(*ssh.PassphraseMissingError)) {
		return nil, errors.New("the key has a passphrase: remove it from a copy of the key with ssh-keygen -p")
	}
	return []age.Identity{key}, err
}

// read returns the content of a key file, or an error if it exceeds maxKeyFileSize.
func read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil && hasSecret(path) {
		return nil, errSecret
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFileSize+1))
	if err == nil && len(text) > maxKeyFileSize {
		err = fmt.Errorf("%s is too large to be a key file", path)
	}
	return text, err
}
