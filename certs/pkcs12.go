package certs

import (
	"bytes"
	"crypto/cipher"
	"crypto/des"
	"crypto/sha1"
	"encoding/asn1"
	"errors"
	"unicode/utf16"
)

// Java, and OpenSSL before 1.1, encrypt PKCS#8 keys with the password-based scheme of PKCS#12 (RFC
// 7292, appendices B and C). This file implements it, because libraries support it only inside a
// complete PKCS#12 file.

var (
	tripleDES    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 1, 3} // pbeWithSHAAnd3-KeyTripleDES-CBC
	twoKeyTriple = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 1, 4} // pbeWithSHAAnd2-KeyTripleDES-CBC

	errOtherScheme = errors.New("not encrypted by the scheme of PKCS#12")
	errPadding     = errors.New("the decrypted key has no padding")
)

// maxIterations limits the key derivation to a few seconds.
const maxIterations = 10_000_000

// decryptPKCS12Key returns the key as unencrypted PKCS#8, or errOtherScheme.
func decryptPKCS12Key(der []byte, passphrase string) ([]byte, error) {
	var info struct {
		Algorithm struct {
			ID     asn1.ObjectIdentifier
			Params asn1.RawValue `asn1:"optional"`
		}
		Data []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return nil, err
	}
	two := info.Algorithm.ID.Equal(twoKeyTriple)
	if !two && !info.Algorithm.ID.Equal(tripleDES) {
		return nil, errOtherScheme
	}
	var params struct {
		Salt       []byte
		Iterations int
	}
	if _, err := asn1.Unmarshal(info.Algorithm.Params.FullBytes, &params); err != nil {
		return nil, err
	}
	if params.Iterations < 1 || params.Iterations > maxIterations || len(info.Data) == 0 || len(info.Data)%des.BlockSize != 0 {
		return nil, errors.New("a damaged key")
	}
	size := 24
	if two {
		size = 16
	}
	key := deriveKey(passphrase, params.Salt, params.Iterations, 1, size)
	if two {
		key = append(key, key[:8]...)
	}
	block, err := des.NewTripleDESCipher(key)
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(info.Data))
	cipher.NewCBCDecrypter(block, deriveKey(passphrase, params.Salt, params.Iterations, 2, des.BlockSize)).CryptBlocks(plain, info.Data)
	pad := int(plain[len(plain)-1])
	if pad < 1 || pad > des.BlockSize || !bytes.Equal(plain[len(plain)-pad:], bytes.Repeat([]byte{byte(pad)}, pad)) {
		return nil, errPadding
	}
	return plain[:len(plain)-pad], nil
}

// deriveKey derives n bytes as in RFC 7292, appendix B.2, with SHA-1. purpose is 1 for the key and
// 2 for the initialization vector.
func deriveKey(passphrase string, salt []byte, iterations int, purpose byte, n int) []byte {
	const block = sha1.BlockSize
	var secret []byte
	for _, unit := range append(utf16.Encode([]rune(passphrase)), 0) {
		secret = append(secret, byte(unit>>8), byte(unit))
	}
	fill := func(b []byte) []byte { // Repeats b to fill whole blocks.
		if len(b) == 0 {
			return nil
		}
		size := (len(b) + block - 1) / block * block
		return bytes.Repeat(b, size/len(b)+1)[:size]
	}
	state := append(fill(salt), fill(secret)...)
	var out []byte
	for {
		sum := sha1.Sum(append(bytes.Repeat([]byte{purpose}, block), state...))
		for range iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		if out = append(out, sum[:]...); len(out) >= n {
			return out[:n]
		}
		for at := 0; at < len(state); at += block { // Add the repeated hash, plus one, to each block.
			carry := 1
			for i := block - 1; i >= 0; i-- {
				carry += int(state[at+i]) + int(sum[i%len(sum)])
				state[at+i] = byte(carry)
				carry >>= 8
			}
		}
	}
}
