// Package agekeys encrypts backups with age (https://age-encryption.org). A node needs only public keys
// to write backups, and the age command can decrypt them.
package agekeys

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"
)

// ErrNoIdentity reports that a backup is encrypted and no private key was given.
var ErrNoIdentity = errors.New("the backup is encrypted, and no age identity was given")

// Keys implements backup.Cipher.
type Keys struct {
	public     string
	recipients []age.Recipient
	identities []age.Identity
}

// Load returns the keys that encrypt to recipients, which are public keys such as age1..., and
// decrypt with the private keys in identityFile, as age-keygen writes it. Either may be empty.
// Errors never quote a key.
func Load(recipients []string, identityFile string) (*Keys, error) {
	k := &Keys{public: strings.Join(slices.Sorted(slices.Values(recipients)), "\n")}
	if len(recipients) > 0 {
		var err error
		if k.recipients, err = age.ParseRecipients(strings.NewReader(k.public)); err != nil {
			return nil, errors.New("a recipient is not an age public key, which begins with age1")
		}
		if _, err := k.Encrypt(io.Discard); err != nil {
			return nil, fmt.Errorf("the age recipients cannot be combined: %w", err)
		}
	}
	if identityFile == "" {
		return k, nil
	}
	if strings.Contains(strings.ToUpper(identityFile), "AGE-SECRET-KEY-") {
		return nil, errors.New("the age identity must be the name of a file, not the key itself")
	}
	file, err := os.Open(identityFile)
	if err != nil {
		return nil, fmt.Errorf("age identity: %w", err)
	}
	defer file.Close()
	if k.identities, err = age.ParseIdentities(file); err != nil {
		return nil, fmt.Errorf("%s is not an age identity file, as age-keygen writes it", identityFile)
	}
	return k, nil
}

// Recipients returns the public keys, one per line.
func (k *Keys) Recipients() string { return k.public }

// Mismatched reports whether k has both public and private keys, but cannot decrypt what it encrypts.
func (k *Keys) Mismatched() bool {
	var probe bytes.Buffer
	w, err := k.Encrypt(&probe)
	if err != nil || w.Close() != nil || len(k.identities) == 0 {
		return false
	}
	_, err = k.Decrypt(&probe)
	return err != nil
}

// Encrypt returns a writer that encrypts to w, and that the caller must close.
func (k *Keys) Encrypt(w io.Writer) (io.WriteCloser, error) { return age.Encrypt(w, k.recipients...) }

// Decrypt returns the plaintext of r, or the content of r if that is not encrypted.
func (k *Keys) Decrypt(r io.Reader) (io.Reader, error) {
	const magic = "age-encryption.org/"
	buffered := bufio.NewReader(r)
	switch head, err := buffered.Peek(len(magic)); {
	case err != nil && err != io.EOF:
		return nil, err
	case string(head) != magic:
		return buffered, nil
	case len(k.identities) == 0:
		return nil, ErrNoIdentity
	}
	plain, err := age.Decrypt(buffered, k.identities...)
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt the backup: %w", err)
	}
	return plain, nil
}
