package certs_test

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/certs"
)

// open opens a new store in a temporary directory.
func open(t *testing.T) (path string, store *certs.Store) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "certs")
	store, err := certs.OpenStore(path)
	if err != nil {
		t.Fatal(err)
	}
	return path, store
}

// issue issues a certificate and returns its directory.
func issue(t *testing.T, store *certs.Store, r certs.Request) (dir string) {
	t.Helper()
	dir, err := store.Issue(r)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// leaf reads the certificate in a directory.
func leaf(t *testing.T, dir string) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode(read(t, filepath.Join(dir, certs.CertificateFile)))
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return certificate
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func write(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestNameRoundTrip(t *testing.T) {
	tier.Long(t)
	for _, id := range []string{"a", "A", "node-1.example", "a/b", "/", "..", "%2F", "a b", "ä", "?x=1#y", `"`, "a@b:1", strings.Repeat("x", 200)} {
		if runtime.GOOS == "windows" && (strings.Contains(id, ":") || strings.HasSuffix(id, ".")) {
			continue // no directory can have such a name
		}
		_, store := open(t) // the disk may not distinguish member-a from member-A
		for _, name := range []certs.Name{certs.Member(id), certs.Client(id)} {
			certificate := leaf(t, issue(t, store, certs.Request{Name: name}))
			if names := certs.Names(certificate); !slices.Equal(names, []certs.Name{name}) {
				t.Errorf("%q came back as %q", name, names)
			}
			if err := name.Confirm(certificate); err != nil {
				t.Error(err)
			}
			if certs.Member(id+"x").Confirm(certificate) == nil || certs.Member(strings.ToUpper(id)+"x").Confirm(certificate) == nil {
				t.Errorf("%q passes for another", name)
			}
		}
	}
}

func TestCertificateOfANameInAnotherCaseDoesNotCountAsIssued(t *testing.T) {
	path, store := open(t)
	lower, upper := certs.Request{Name: certs.Client("ops")}, certs.Request{Name: certs.Client("Ops")}
	issue(t, store, lower)
	want := fs.ErrInvalid
	if _, err := os.Stat(filepath.Join(path, "client-Ops")); err != nil { // the disk distinguishes them
		issue(t, store, upper)
		want = fs.ErrExist
	}
	if _, err := store.Issue(upper); !errors.Is(err, want) {
		t.Errorf("Ops: got %v, want %v", err, want)
	}
	if _, err := store.Issue(lower); !errors.Is(err, fs.ErrExist) {
		t.Errorf("ops: %v", err)
	}
}

func TestCertificateExpiryIsCappedByTheCA(t *testing.T) {
	_, store := open(t)
	in := time.Now().Add(time.Hour).Truncate(time.Second)
	if end := leaf(t, issue(t, store, certs.Request{Name: certs.Member("a"), NotAfter: in})).NotAfter; !end.Equal(in) {
		t.Errorf("it ends at %v, not at %v", end, in)
	}
	late := time.Now().Add(2 * certs.AuthorityValid)
	if end := leaf(t, issue(t, store, certs.Request{Name: certs.Member("b"), NotAfter: late})).NotAfter; end.After(time.Now().Add(certs.AuthorityValid)) {
		t.Errorf("it ends at %v, after its authority", end)
	}
}

func TestStoreOverwritesNothing(t *testing.T) {
	path, store := open(t)
	dir := issue(t, store, certs.Request{Name: certs.Member("a")})
	before := read(t, filepath.Join(dir, certs.KeyFile))
	again, err := certs.OpenStore(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := again.Issue(certs.Request{Name: certs.Member("a")}); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second certificate for the same member: %v", err)
	}
	if string(read(t, filepath.Join(dir, certs.KeyFile))) != string(before) {
		t.Error("the key is another one")
	}
	other := issue(t, again, certs.Request{Name: certs.Member("b")})
	if string(read(t, filepath.Join(other, certs.AuthorityFile))) != string(read(t, filepath.Join(dir, certs.AuthorityFile))) {
		t.Error("the store that was opened again has another authority")
	}
}

func TestKeysAreReadableOnlyByTheirOwner(t *testing.T) {
	path, store := open(t)
	issue(t, store, certs.Request{Name: certs.Client("ops")})
	seen := 0
	err := filepath.WalkDir(path, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows" { // which has no modes
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		seen++
		return err
	})
	if err != nil || seen != 8 {
		t.Errorf("%d files and folders, %v", seen, err)
	}
}

func TestStoreWithoutItsKeyIsRejected(t *testing.T) {
	path, _ := open(t)
	if err := os.Remove(filepath.Join(path, "authority", "ca.key")); err != nil {
		t.Fatal(err)
	}
	if _, err := certs.OpenStore(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("opened with %v", err)
	}
}

// Existing certificate holders would not trust a new CA.
func TestStoreWithCertificatesDoesNotCreateANewCA(t *testing.T) {
	for _, name := range []certs.Name{certs.Member("a"), certs.Client("ops")} {
		path, store := open(t)
		issue(t, store, certs.Request{Name: name})
		ca, safe := filepath.Join(path, "authority"), filepath.Join(t.TempDir(), "authority")
		if err := os.Rename(ca, safe); err != nil {
			t.Fatal(err)
		}
		if _, err := certs.OpenStore(path); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("with the certificate of %v it is opened with %v", name, err)
		}
		if err := os.Rename(safe, ca); err != nil {
			t.Fatal(err)
		}
		if _, err := certs.OpenStore(path); err != nil {
			t.Errorf("with the authority back: %v", err)
		}
	}
}

// openDir opens a certificate directory and collects the errors that it reports.
func openDir(t *testing.T, path string) (*certs.Folder, *[]error) {
	t.Helper()
	var reports []error
	opened, err := certs.OpenFolder(path, func(err error) { reports = append(reports, err) })
	if err != nil {
		t.Fatal(err)
	}
	return opened, &reports
}

// replace copies a file between directories and sets its modification time, because two writes
// within one tick of the file system's clock can get the same time.
func replace(t *testing.T, from, to, name string, at time.Time) {
	t.Helper()
	path := filepath.Join(to, name)
	write(t, path, read(t, filepath.Join(from, name)))
	if err := os.Chtimes(path, at, at); err != nil {
		t.Fatal(err)
	}
}

func TestChangedFilesAreReloaded(t *testing.T) {
	_, store := open(t)
	first, second := issue(t, store, certs.Request{Name: certs.Member("a")}), issue(t, store, certs.Request{Name: certs.Member("b")})
	opened, reports := openDir(t, first)
	later := time.Now().Add(time.Minute)
	for _, name := range []string{certs.CertificateFile, certs.KeyFile} {
		replace(t, second, first, name, later)
	}
	if names := certs.Names(opened.Credentials().Certificate.Leaf); !slices.Equal(names, []certs.Name{certs.Member("b")}) {
		t.Errorf("the certificate is that of %q", names)
	}
	if len(*reports) > 0 {
		t.Errorf("reported: %v", *reports)
	}
}

func TestFailedReloadKeepsThePreviousCredentials(t *testing.T) {
	_, store := open(t)
	first, second := issue(t, store, certs.Request{Name: certs.Member("a")}), issue(t, store, certs.Request{Name: certs.Member("b")})
	opened, reports := openDir(t, first)
	later := time.Now().Add(time.Minute)
	replace(t, second, first, certs.CertificateFile, later)
	for range 3 {
		if names := certs.Names(opened.Credentials().Certificate.Leaf); !slices.Equal(names, []certs.Name{certs.Member("a")}) {
			t.Errorf("the certificate is that of %q", names)
		}
	}
	if len(*reports) != 1 || !strings.Contains((*reports)[0].Error(), "still using the previous one") {
		t.Errorf("reported: %v", *reports)
	}
	replace(t, second, first, certs.KeyFile, later)
	if names := certs.Names(opened.Credentials().Certificate.Leaf); !slices.Equal(names, []certs.Name{certs.Member("b")}) {
		t.Errorf("the certificate is that of %q", names)
	}
	if err := os.Remove(filepath.Join(first, certs.KeyFile)); err != nil {
		t.Fatal(err)
	}
	if opened.Credentials().Certificate.Leaf == nil || len(*reports) != 2 {
		t.Errorf("without a key: %v", *reports)
	}
}

func TestDirectoryWithoutCertificatesIsRejected(t *testing.T) {
	path := t.TempDir()
	if _, err := certs.OpenFolder(path, nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an empty directory: %v", err)
	}
	for _, name := range []string{certs.CertificateFile, certs.KeyFile, certs.AuthorityFile} {
		write(t, filepath.Join(path, name), []byte("none"))
	}
	if _, err := certs.OpenFolder(path, nil); err == nil || strings.Contains(err.Error(), "none") {
		t.Errorf("files without PEM: %v", err)
	}
}
