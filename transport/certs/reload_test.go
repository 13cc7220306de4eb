package certs_test

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/transport/certs"
)

var allFiles = []string{certs.CertificateFile, certs.KeyFile, certs.AuthorityFile}

func TestFilesWithTheSameSizeAndTimeAreReloaded(t *testing.T) {
	dir := t.TempDir()
	deploy := func() *x509.Certificate {
		_, store := open(t)
		from := issue(t, store, certs.Request{Name: certs.Member("a")})
		for _, name := range allFiles {
			path := filepath.Join(dir, name)
			write(t, path, fmt.Appendf(nil, "%-2000s", read(t, filepath.Join(from, name))))
			if err := os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0)); err != nil {
				t.Fatal(err)
			}
		}
		return leaf(t, from)
	}
	deploy()
	opened, _ := openDir(t, dir)
	if want, got := deploy(), opened.Credentials(); !got.Certificate.Leaf.Equal(want) || got.CheckIssuer() != nil {
		t.Error("the previous certificate or CA is still in use")
	}
}

func TestEachAbsenceOfAFileIsReported(t *testing.T) {
	_, store := open(t)
	dir := issue(t, store, certs.Request{Name: certs.Member("a")})
	opened, reports := openDir(t, dir)
	from, to := dir, dir+".away"
	for range 4 {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
		if from, to = to, from; opened.Credentials().Certificate.Leaf == nil {
			t.Error("the certificate is lost")
		}
	}
	if len(*reports) != 2 {
		t.Errorf("reported: %v", *reports)
	}
}

func TestPEMFilesAreReadAsEditorsSaveThem(t *testing.T) {
	_, store := open(t)
	from := issue(t, store, certs.Request{Name: certs.Member("a")})
	other, _ := open(t)
	otherCA, want := read(t, filepath.Join(other, "authority", certs.AuthorityFile)), x509.NewCertPool()
	want.AppendCertsFromPEM(otherCA)
	want.AppendCertsFromPEM(read(t, filepath.Join(from, certs.AuthorityFile)))
	for form, save := range map[string]func(string) string{
		"byte order mark":  func(s string) string { return "\ufeff" + s },
		"UTF-16LE":         func(s string) string { return "\xff\xfe" + strings.Join(strings.Split(s, ""), "\x00") + "\x00" },
		"UTF-16BE":         func(s string) string { return "\xfe\xff\x00" + strings.Join(strings.Split(s, ""), "\x00") },
		"Latin-1 comment":  func(s string) string { return "# J\xf6rg\n" + s },
		"CRLF":             strings.NewReplacer("\n", "\r\n").Replace,
		"CR":               strings.NewReplacer("\n", "\r").Replace,
		"indented":         strings.NewReplacer("\n", " \n  ").Replace,
		"no final newline": strings.TrimSpace,
	} {
		t.Run(form, func(t *testing.T) {
			dir := t.TempDir()
			for _, name := range allFiles {
				text := save(string(read(t, filepath.Join(from, name))))
				if name == certs.AuthorityFile { // joined, as during a rotation of the CA
					text += save(string(otherCA))
				}
				write(t, filepath.Join(dir, name), []byte(text))
			}
			opened, _ := openDir(t, dir)
			if got := opened.Credentials(); !got.Certificate.Leaf.Equal(leaf(t, from)) || !got.Authorities.Equal(want) {
				t.Error("the certificate or the CAs differ")
			}
		})
	}
}
