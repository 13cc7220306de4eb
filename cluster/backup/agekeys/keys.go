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

	"example.com/gstate/cluster/backup"
	"example.com/gstate/internal/textfile"
)

// ErrNoIdentity reports that a backup is encrypted and no private key was given. It matches [backup.ErrNoKey].
var ErrNoIdentity error = keyError{errors.New("the backup is encrypted, and no age identity was given")}

// keyError is a failure to decrypt that says nothing about the backup's integrity.
type keyError struct{ error }

func (e keyError) Unwrap() []error { return []error{e.error, backup.ErrNoKey} }

// Keys implements backup.Cipher.
type Keys struct {
	public     string
	recipients []age.Recipient
	identities []age.Identity
}

// Load returns the keys that encrypt to recipients, which are public keys such as age1..., and
// decrypt with the private keys in identityFile, as age-keygen writes it. Either may be
// empty, but a recipient may not. The file may be UTF-8, or UTF-16 with a byte order mark.
// Either all recipients or none must be post-quantum keys, which begin with age1pq1. Errors never quote a key.
func Load(recipients []string, identityFile string) (*Keys, error) {
	k := &Keys{public: strings.Join(slices.Sorted(slices.Values(recipients)), "\n")}
	if slices.ContainsFunc(recipients, func(r string) bool { return strings.TrimSpace(r) == "" }) {
		return nil, errors.New("a recipient is empty: want an age public key, which begins with age1")
	}
	if len(recipients) > 0 {
		var err error
		//lint:ignore SA1019 Its successor rejects the X25519 keys with which existing backups are encrypted.
		k.recipients, err = age.ParseRecipients(bytes.NewReader(trimLines([]byte(k.public))))
		if err != nil {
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
	data, err := os.ReadFile(identityFile)
	if err != nil {
		return nil, fmt.Errorf("age identity: %w", err)
	}
	if k.identities, err = parseIdentities(data); err != nil {
		return nil, fmt.Errorf("%s is not an age identity file, as age-keygen writes it: %w", identityFile, err)
	}
	return k, nil
}

// parseIdentities is like age.ParseIdentities, but its errors name the cause and quote nothing.
func parseIdentities(data []byte) (identities []age.Identity, err error) {
	// A comment may be in any code page, so only UTF-16 has to be valid.
	if textfile.IsUTF16(data) {
		if data, err = textfile.Decode(data); err != nil {
			return nil, err
		}
	}
	for i, line := range strings.Split(string(trimLines(data)), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		if parsed, err := age.ParseIdentities(strings.NewReader(line)); err == nil {
			identities = append(identities, parsed...)
			continue
		}
		cause := "is not a key that begins with AGE-SECRET-KEY-"
		switch {
		case strings.Contains(line, "\x00"):
			return nil, &textfile.Error{Line: i + 1, Err: textfile.ErrNUL}
		case strings.HasPrefix(line, "Public key: age1"): // age-keygen's standard error was saved too
			continue
		case strings.HasPrefix(line, "AGE-SECRET-KEY-"):
			cause = "is a damaged or truncated key"
		case strings.HasPrefix(line, "age1"):
			cause = "is a public key, and decrypting needs the private one"
		case strings.HasPrefix(line, magic), line == armorHeader:
			cause = "begins an encrypted file; decrypt it with age -d"
		case strings.HasPrefix(line, "AGE-PLUGIN-"), strings.HasSuffix(line, "PRIVATE KEY-----"):
			cause = "is a plugin's or an SSH key, which only the age command supports"
		}
		return nil, fmt.Errorf("line %d %s", i+1, cause)
	}
	if len(identities) == 0 {
		return nil, errors.New("it holds no key")
	}
	return identities, nil
}

// trimLines ends each line with LF, and removes the spaces and byte order marks around it.
func trimLines(text []byte) []byte {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
	for i, line := range lines {
		lines[i] = strings.Trim(line, padding)
	}
	return []byte(strings.Join(lines, "\n"))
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

// Decrypt returns the plaintext of r, which may be armored as by age -a, or the content of r if that
// is not encrypted. If k has no key for r, the error matches [backup.ErrNoKey].
func (k *Keys) Decrypt(r io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(r)
	head, err := buffered.Peek(sniffBytes)
	if err != nil && err != io.EOF {
		return nil, err
	}
	switch r = buffered; {
	case bytes.HasPrefix(head, []byte(magic)):
	case beginsWith(head, armorHeader):
		r = dearmor(buffered)
	case beginsWith(head, magic):
		return nil, errors.New("the encrypted backup was saved as text, which has damaged it: copy it as a binary file, or armor it with age -a")
	default:
		return buffered, nil
	}
	if len(k.identities) == 0 {
		return nil, ErrNoIdentity
	}
	plain, err := age.Decrypt(r, k.identities...)
	if _, noMatch := errors.AsType[*age.NoIdentityMatchError](err); noMatch {
		err = keyError{err}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt the backup: %w", err)
	}
	return plain, nil
}
