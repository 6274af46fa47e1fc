package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/youmark/pkcs8"
)

// Keys with a passphrase come in two forms. OpenSSL 3 writes PKCS#8 ("ENCRYPTED PRIVATE KEY"), which the standard
// library doesn't read; earlier releases write PKCS#1 with "Proc-Type: 4,ENCRYPTED", which it reads still.

var (
	errNoKey      = errors.New("the file has no private key in PEM form")
	errNeedsPass  = errors.New("the key has a passphrase, but none was given")
	errPassphrase = errors.New("the passphrase is wrong, or the key is damaged")
	errPSS        = errors.New("the key is restricted to RSA-PSS signatures, which are not supported for server " +
		"certificates: use an ordinary RSA key (openssl genrsa) or an elliptic curve key")
)

// rsaPSS is the type of keys that may sign by RSA-PSS only.
var rsaPSS = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10}

// usable returns why a key that can be read can't be used.
func usable(key *pem.Block) error {
	var info struct {
		Version   int
		Algorithm struct {
			ID     asn1.ObjectIdentifier
			Params asn1.RawValue `asn1:"optional"`
		}
		Key []byte
	}
	if _, err := asn1.Unmarshal(key.Bytes, &info); key.Type == "PRIVATE KEY" && err == nil && info.Algorithm.ID.Equal(rsaPSS) {
		return errPSS
	}
	return nil
}

// openKey returns the private key of a PEM file without its passphrase, as PEM. A passphrase for a key that has none
// is ignored, as OpenSSL does.
func openKey(text []byte, passphrase string) ([]byte, error) {
	text = withoutMarks(text)
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return nil, errNoKey
		}
		text = rest
		switch {
		case block.Type == "ENCRYPTED PRIVATE KEY":
			if passphrase == "" {
				return nil, errNeedsPass
			}
			switch plain, err := openPKCS12Key(block.Bytes, passphrase); {
			case err == nil:
				block = &pem.Block{Type: "PRIVATE KEY", Bytes: plain}
				return pem.EncodeToMemory(block), usable(block)
			case !errors.Is(err, errOtherScheme):
				return nil, fmt.Errorf("%w (%w)", errPassphrase, err)
			}
			key, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(passphrase))
			if err != nil {
				return nil, fmt.Errorf("%w (%w)", errPassphrase, err)
			}
			plain, err := x509.MarshalPKCS8PrivateKey(key)
			if err != nil {
				return nil, err
			}
			return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: plain}), nil
		case block.Type != "PRIVATE KEY" && block.Type != "RSA PRIVATE KEY" && block.Type != "EC PRIVATE KEY":
			continue // certificates, parameters of curves
		//lint:ignore SA1019 whoever can read the file and the passphrase has the key anyway
		case !x509.IsEncryptedPEMBlock(block):
			return pem.EncodeToMemory(block), usable(block)
		case passphrase == "":
			return nil, errNeedsPass
		}
		//lint:ignore SA1019 as above
		plain, err := x509.DecryptPEMBlock(block, []byte(passphrase))
		if err != nil {
			return nil, fmt.Errorf("%w (%w)", errPassphrase, err)
		}
		return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: plain}), nil
	}
}
