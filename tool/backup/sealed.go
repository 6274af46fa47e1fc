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

// A backup for recipients is encrypted as it is sent. In a directory manifest.json stays in clear: it has sizes, numbers of keys, slots and
// versions, with which a place can be looked after without a key. Its checksums are those of the encrypted files then, as one of the users' file
// would show whether a password was guessed.

// sealedEnd is how the names of encrypted files end.
const sealedEnd = ".age"

var errSealedName = errors.New("a single-file backup must have a name ending in .rdb.age if it " +
	"is encrypted with --recipient, and must not otherwise")

// sentFile is a file of a backup on its way. It knows what of it is stored.
type sentFile struct {
	o     object
	clear io.WriteCloser // encrypts; nil: the file stays as it is
	size  int64
	sum   hash.Hash
}

// create begins a file at the destination, encrypted if the backup is for recipients.
func (t *taking) create(name string) (*sentFile, error) {
	o, err := t.to.Create(name)
	if err != nil {
		return nil, err
	}
	f := &sentFile{o: o, sum: sha256.New()}
	if len(t.recipients) > 0 {
		if f.clear, err = age.Encrypt(storing{f}, t.recipients...); err != nil {
			return nil, errors.Join(err, o.Drop())
		}
	}
	return f, nil
}

// name returns the name that a file gets.
func (t *taking) name(name string) string {
	name = t.to.Name(name)
	if len(t.recipients) > 0 {
		name += sealedEnd
	}
	return name
}

// storing takes what is stored of a file.
type storing struct{ f *sentFile }

func (s storing) Write(b []byte) (int, error) {
	n, err := s.f.o.Write(b)
	s.f.size += int64(n)
	_, _ = s.f.sum.Write(b[:n]) // a hash takes everything
	return n, err
}

func (f *sentFile) Write(b []byte) (int, error) {
	if f.clear != nil {
		return f.clear.Write(b)
	}
	return storing{f}.Write(b)
}

// Close returns when the file is there.
func (f *sentFile) Close() error {
	if f.clear != nil {
		if err := f.clear.Close(); err != nil {
			return errors.Join(err, f.o.Drop())
		}
	}
	return f.o.Close()
}

// Drop gives the file up.
func (f *sentFile) Drop() error { return f.o.Drop() }

// stored returns what the manifest says about the file: its size if it is encrypted, and its checksum.
func (f *sentFile) stored() (size int64, sum string) {
	if f.clear != nil {
		size = f.size
	}
	return size, sumText(f.sum)
}

// open returns what a file of the source has in clear, not encrypted and not compressed by gzip. What is read from r it must be possible to read to its end.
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
