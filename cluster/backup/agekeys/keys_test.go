package agekeys_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"filippo.io/age"
	"filippo.io/age/armor"

	"example.com/gstate/cluster/backup/agekeys"
)

// savedForms returns text as editors and shells save it.
func savedForms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	var little, big []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + crlf)) {
		little, big = append(little, byte(unit), byte(unit>>8)), append(big, byte(unit>>8), byte(unit))
	}
	return map[string]string{
		"plain": text, "CRLF": crlf, "byte order mark": "\ufeff" + text, "UTF-16LE": string(little), "UTF-16BE": string(big),
		"indented": "\n  " + strings.ReplaceAll(text, "\n", " \n  "),
	}
}

func load(t *testing.T, identity string) (*agekeys.Keys, error) {
	name := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(name, []byte(identity), 0o600); err != nil {
		t.Fatal(err)
	}
	return agekeys.Load(nil, name)
}

func decrypt(keys *agekeys.Keys, file string) (string, error) {
	r, err := keys.Decrypt(strings.NewReader(file))
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(r)
	return string(text), err
}

func TestIdentitiesAndArmoredBackupsAreReadAsPeopleSaveThem(t *testing.T) {
	identity, _ := age.GenerateHybridIdentity()
	want := strings.Repeat("backup", 20_000)
	var armored bytes.Buffer
	armoring := armor.NewWriter(&armored)
	w, err := age.Encrypt(armoring, identity.Recipient())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(w, want); errors.Join(err, w.Close(), armoring.Close()) != nil {
		t.Fatal("cannot encrypt")
	}
	backups := savedForms(armored.String())
	for form, text := range savedForms("# created: today\n" + identity.String() + "\n") {
		keys, err := load(t, text)
		if err != nil {
			t.Fatalf("%s: %v", form, err)
		}
		if got, err := decrypt(keys, backups[form]); err != nil || got != want {
			t.Errorf("%s: read %d bytes, %v", form, len(got), err)
		}
		if _, err := decrypt(keys, backups[form][:len(backups[form])/2]); err == nil {
			t.Errorf("%s: half of the backup was accepted", form)
		}
	}
	if _, err := decrypt(new(agekeys.Keys), armored.String()); !errors.Is(err, agekeys.ErrNoIdentity) {
		t.Errorf("without a key: %v", err)
	}
	if _, err := decrypt(new(agekeys.Keys), savedForms("age-encryption.org/v1\n")["UTF-16LE"]); err == nil || !strings.Contains(err.Error(), "saved as text") {
		t.Errorf("a binary backup that a shell has recoded: %v", err)
	}
}

func TestErrorNamesWhatIsWrongWithAKey(t *testing.T) {
	identity, _ := age.GenerateHybridIdentity()
	for text, want := range map[string]string{
		"":                             "holds no key",
		"#\n" + identity.String()[:50]: "line 2 is a damaged or truncated key",
		identity.Recipient().String():  "is a public key",
		savedForms("# key\n" + identity.String())["UTF-16LE"][2:]: "UTF-16 without a byte order mark",
		savedForms(identity.String())["UTF-16BE"][2:]:             "UTF-16 without a byte order mark",
		armor.Header:                    "age -d",
		"AGE-PLUGIN-YUBIKEY-1QQQQQQQQQ": "only the age command",
	} {
		if _, err := load(t, text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), identity.String()[20:40]) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := agekeys.Load([]string{identity.Recipient().String(), ""}, ""); err == nil {
		t.Error("an empty recipient was accepted")
	}
}
