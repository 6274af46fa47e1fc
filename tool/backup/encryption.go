package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"hash"
	"io"

	"filippo.io/age"
	"github.com/klauspost/compress/gzip"

	"github.com/quorate/quorate/agekeys"
)

// This file encrypts backups with age as they are written, and decrypts them when they are read.
//
// manifest.json stays unencrypted, so that backups can be listed, checked and pruned without a key.
// It reveals sizes, key counts, slots and versions. Its checksums are those of the ciphertext,
// because a checksum of the plain users file would let an attacker test password guesses.

// sealedEnd is the file name suffix of encrypted files.
const sealedEnd = ".age"

var errSealedName = errors.New("a single-file backup must have a name ending in .rdb.age if it " +
	"is encrypted with --recipient, and must not otherwise")

// sentFile writes one file of a backup, and tracks the size and checksum of the stored bytes.
type sentFile struct {
	o         object
	encryptor io.WriteCloser // Nil if the backup is not encrypted.
	size      int64
	sum       hash.Hash
}

// create starts a file at the destination, and encrypts it if the backup has recipients.
func (t *taking) create(name string) (*sentFile, error) {
	o, err := t.to.Create(name)
	if err != nil {
		return nil, err
	}
	f := &sentFile{o: o, sum: sha256.New()}
	if len(t.recipients) > 0 {
		if f.encryptor, err = age.Encrypt(storedWriter{f}, t.recipients...); err != nil {
			return nil, errors.Join(err, o.Drop())
		}
	}
	return f, nil
}

// name returns the name under which a file is stored.
func (t *taking) name(name string) string {
	name = t.to.Name(name)
	if len(t.recipients) > 0 {
		name += sealedEnd
	}
	return name
}

// storedWriter writes, counts and hashes a file's bytes after any encryption.
type storedWriter struct{ f *sentFile }

func (s storedWriter) Write(b []byte) (int, error) {
	n, err := s.f.o.Write(b)
	s.f.size += int64(n)
	_, _ = s.f.sum.Write(b[:n]) // Writing to a hash cannot fail.
	return n, err
}

func (f *sentFile) Write(b []byte) (int, error) {
	if f.encryptor != nil {
		return f.encryptor.Write(b)
	}
	return storedWriter{f}.Write(b)
}

// Close finishes the encryption and closes the file.
func (f *sentFile) Close() error {
	if f.encryptor != nil {
		if err := f.encryptor.Close(); err != nil {
			return errors.Join(err, f.o.Drop())
		}
	}
	return f.o.Close()
}

// Drop discards the file.
func (f *sentFile) Drop() error { return f.o.Drop() }

// stored returns the stored size (0 unless encrypted) and the checksum, for the manifest.
func (f *sentFile) stored() (size int64, sum string) {
	if f.encryptor != nil {
		size = f.size
	}
	return size, sumText(f.sum)
}

// open returns a reader that decrypts and decompresses r, if its first bytes show age or gzip. The
// reader buffers, so it may consume r up to its end.
func (s *source) open(r io.Reader) (io.Reader, error) {
	b := bufio.NewReaderSize(r, 1<<20)
	begin, err := b.Peek(len(agekeys.Header))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if agekeys.IsEncrypted(begin) {
		clear, err := agekeys.Decrypt(b, s.identities)
		if errors.Is(err, agekeys.ErrNoIdentity) || errors.Is(err, agekeys.ErrWrongIdentity) {
			return nil, err
		}
		if err != nil {
			return nil, damage(err)
		}
		b = bufio.NewReaderSize(clear, 1<<20)
		if begin, err = b.Peek(2); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	if !bytes.HasPrefix(begin, []byte{0x1f, 0x8b}) {
		return b, nil
	}
	clear, err := gzip.NewReader(b)
	if err != nil {
		return nil, damage(err)
	}
	return clear, nil
}
