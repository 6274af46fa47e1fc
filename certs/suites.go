package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file translates tls-protocols, tls-ciphers and tls-ciphersuites for crypto/tls. Redis uses
// OpenSSL, so existing configuration files contain OpenSSL's names and cipher strings.

// named pairs a TLS version or cipher suite with its name in OpenSSL, which Redis's directives use.
type named struct {
	name string
	id   uint16
}

// versions lists the values of tls-protocols in ascending order.
var versions = []named{{"TLSv1", tls.VersionTLS10}, {"TLSv1.1", tls.VersionTLS11}, {"TLSv1.2", tls.VersionTLS12}, {"TLSv1.3", tls.VersionTLS13}}

// protocols returns the lowest and the highest version in a value of tls-protocols.
func protocols(value string) (first, last uint16, err error) {
	asked := map[uint16]bool{}
	for word := range strings.FieldsSeq(value) {
		i := slices.IndexFunc(versions, func(v named) bool { return strings.EqualFold(v.name, word) })
		if i < 0 {
			return 0, 0, errors.New("Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'.")
		}
		asked[versions[i].id] = true
	}
	if len(asked) == 0 {
		return tls.VersionTLS12, tls.VersionTLS13, nil
	}
	for _, v := range versions {
		if !asked[v.id] {
			continue
		}
		if first == 0 {
			first = v.id
		}
		last = v.id
	}
	if len(asked) != int(last-first)+1 {
		return 0, 0, fmt.Errorf("tls-protocols %q skips a version, which is not supported: list a contiguous range of versions", value)
	}
	return first, last, nil
}

// suites lists the supported cipher suites for TLS 1.2 and earlier. It omits those that OpenSSL 3
// disables by default.
var suites = []named{
	{"ECDHE-ECDSA-AES256-GCM-SHA384", tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384},
	{"ECDHE-RSA-AES256-GCM-SHA384", tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384},
	{"ECDHE-ECDSA-CHACHA20-POLY1305", tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256},
	{"ECDHE-RSA-CHACHA20-POLY1305", tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256},
	{"ECDHE-ECDSA-AES128-GCM-SHA256", tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256},
	{"ECDHE-RSA-AES128-GCM-SHA256", tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256},
	{"ECDHE-ECDSA-AES128-SHA256", tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256},
	{"ECDHE-RSA-AES128-SHA256", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256},
	{"ECDHE-ECDSA-AES256-SHA", tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA},
	{"ECDHE-RSA-AES256-SHA", tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA},
	{"ECDHE-ECDSA-AES128-SHA", tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA},
	{"ECDHE-RSA-AES128-SHA", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA},
	{"AES256-GCM-SHA384", tls.TLS_RSA_WITH_AES_256_GCM_SHA384},
	{"AES128-GCM-SHA256", tls.TLS_RSA_WITH_AES_128_GCM_SHA256},
	{"AES128-SHA256", tls.TLS_RSA_WITH_AES_128_CBC_SHA256},
	{"AES256-SHA", tls.TLS_RSA_WITH_AES_256_CBC_SHA},
	{"AES128-SHA", tls.TLS_RSA_WITH_AES_128_CBC_SHA},
}

// matches reports whether a word of a cipher string selects a suite, by name or by an alias such as
// AESGCM.
//
// Source: ciphers(1) of OpenSSL 3.
func matches(word, suite string) bool {
	parts := strings.Split(suite, "-")
	has := func(part string) bool { return slices.Contains(parts, part) }
	modern := has("GCM") || has("CHACHA20") || parts[len(parts)-1] == "SHA256"
	switch word {
	case suite, "ALL", "HIGH":
		return true
	case "DEFAULT": // The suites that are enabled without tls-ciphers.
		return has("ECDHE") && (has("GCM") || parts[len(parts)-1] != "SHA256")
	case "ECDHE", "kECDHE", "EECDH", "kEECDH":
		return has("ECDHE")
	case "kRSA":
		return !has("ECDHE")
	case "aRSA":
		return !has("ECDSA")
	case "RSA":
		return !has("ECDHE") || has("RSA")
	case "ECDSA", "aECDSA":
		return has("ECDSA")
	case "AES":
		return has("AES128") || has("AES256")
	case "AESGCM":
		return has("GCM")
	case "SHA", "SHA1":
		return has("SHA")
	case "AES128", "AES256", "CHACHA20":
		return has(word)
	case "SHA256", "SHA384":
		return has(word) && !has("GCM")
	case "TLSv1.2":
		return modern
	case "TLSv1", "TLSv1.0", "SSLv3":
		return !modern
	}
	return false
}

// ciphers returns the suites that an OpenSSL cipher string selects, or nil if the string is empty.
// It ignores their order, because crypto/tls chooses the best suite that both sides support.
func ciphers(value string) (ids []uint16, err error) {
	if value == "" {
		return nil, nil
	}
	chosen, banned := map[uint16]bool{}, map[uint16]bool{}
	for _, word := range strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(":, ;", r) }) {
		sign := word[0]
		word = strings.TrimLeft(word, "!-+")
		// In OpenSSL, RSA means kRSA. As a selection it also includes ECDHE-RSA here, because
		// existing configurations may depend on that.
		if word == "RSA" && (sign == '!' || sign == '-') {
			word = "kRSA"
		}
		for _, s := range suites {
			if !slices.ContainsFunc(strings.Split(word, "+"), func(part string) bool { return !matches(part, s.name) }) {
				switch sign {
				case '!':
					banned[s.id] = true
				case '-':
					delete(chosen, s.id)
				case '+', '@': // Reordering and security levels are ignored.
				default:
					chosen[s.id] = true
				}
			}
		}
	}
	for _, s := range suites {
		if chosen[s.id] && !banned[s.id] {
			ids = append(ids, s.id)
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("Failed to configure ciphers: %s names no suite that this server has: use ECDHE-RSA-AES256-GCM-SHA384, ECDHE-ECDSA-AES256-GCM-SHA384 or DEFAULT, for example", value)
	}
	return ids, nil
}

// checkSuites13 validates tls-ciphersuites. crypto/tls cannot disable TLS 1.3 suites, so the value
// must be empty or list all three, unless last, the highest enabled version, is below TLS 1.3.
func checkSuites13(value string, last uint16) error {
	asked := map[string]bool{}
	for word := range strings.SplitSeq(strings.Trim(value, ":"), ":") {
		switch word {
		case "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256":
			asked[word] = true
		case "", "TLS_AES_128_CCM_SHA256", "TLS_AES_128_CCM_8_SHA256": // Accepted, but never offered.
		default:
			return fmt.Errorf("Failed to configure ciphersuites: %s", value)
		}
	}
	if value == "" || len(asked) == 3 || last < tls.VersionTLS13 {
		return nil
	}
	return fmt.Errorf("tls-ciphersuites %s: the TLS 1.3 suites are not configurable, and all "+
		"three are secure. Leave tls-ciphersuites empty; to restrict the "+
		"suites, set tls-protocols TLSv1.2 and list them in tls-ciphers", value)
}
