// Package agekeys reads the encryption keys for backups and log archives, and decrypts their files.
// The format is age (age-encryption.org/v1), so the age tool can also decrypt them.
//
// Encryption needs only public keys ([Recipients]); decryption needs private keys ([Identities]).
// SSH keys are accepted, as in age. Plugins are not supported, because they run external programs.
// Neither are identities with a passphrase, because an unattended job cannot prompt for it.
package agekeys
