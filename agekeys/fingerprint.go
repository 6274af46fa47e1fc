package agekeys

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// This file gives a short name to a set of recipients, the public keys to which age encrypts a
// file. The log archive includes it in file names, which then show when the keys have changed.

// Fingerprint returns eight hexadecimal digits that identify the set of recipients which the texts
// name, as for Recipients. It returns "" for no texts.
func Fingerprint(texts ...string) (string, error) {
	var keys []string
	for _, text := range texts {
		if !isRecipient(text) {
			content, err := read(text)
			if err != nil {
				return "", err
			}
			text = string(content)
		}
		for line := range strings.Lines(text) {
			if words := strings.Fields(line); len(words) > 0 && isRecipient(words[0]) {
				keys = append(keys, strings.Join(words[:min(len(words), 2)], " ")) // without an SSH key's comment
			}
		}
	}
	if len(keys) == 0 {
		return "", nil
	}
	slices.Sort(keys)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(keys), "\n")))
	return fmt.Sprintf("%x", sum[:4]), nil
}
