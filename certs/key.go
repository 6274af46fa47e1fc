package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/youmark/pkcs8"
)

// This file reads private keys, which may be encrypted in two formats. OpenSSL 3 writes PKCS#8
// ("ENCRYPTED PRIVATE KEY"), which the standard library cannot decrypt. Earlier releases write
// PKCS#1 with "Proc-Type: 4,ENCRYPTED", which it still can.

var (
	errNoKey      = errors.New("the file has no private key in PEM form")
	errNeedsPass  = errors.New("the key has a passphrase, but none was given")
	errPassphrase = errors.New("the passphrase is wrong, or the key is damaged")
	errPSS        = errors.New("the key is restricted to RSA-PSS signatures, which are not supported for server " +
		"certificates: use an ordinary RSA key (openssl genrsa) or an elliptic curve key")
)

// rsaPSS identifies keys that are restricted to RSA-PSS signatures.
var rsaPSS = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10}

// checkKeyType returns errPSS for such a key, which crypto/tls cannot use.
func checkKeyType(key *pem.Block) error {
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

// decryptKey returns the first private key of a PEM file as unencrypted PEM. Like OpenSSL, it
// ignores the passphrase if the key is not encrypted.
func decryptKey(text []byte, passphrase string) ([]byte, error) {
	text = stripBOMs(text)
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
			switch plain, err := decryptPKCS12Key(block.Bytes, passphrase); {
			case err == nil:
				block = &pem.Block{Type: "PRIVATE KEY", Bytes: plain}
				return pem.EncodeToMemory(block), checkKeyType(block)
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
			continue // Skip certificates and EC parameters.
		//lint:ignore SA1019 whoever can read the file and the passphrase has the key anyway
		case !x509.IsEncryptedPEMBlock(block):
			return pem.EncodeToMemory(block), checkKeyType(block)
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
