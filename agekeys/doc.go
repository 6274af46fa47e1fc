// Package agekeys reads the encryption keys for backups and log archives, and decrypts their files.
// The format is age (age-encryption.org/v1), so the age tool can also decrypt them.
//
// Who writes needs only recipients, which are public. Keys of SSH are taken, too, as by age. Plugins aren't, as they are programs that would be
// run, nor are identities with a passphrase, as nobody may be there to type it.
package agekeys
