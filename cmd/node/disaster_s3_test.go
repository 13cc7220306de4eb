//go:build unix

package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
)

// The faults of the proxy in front of the S3 server.
const (
	s3Healthy int32 = iota
	s3Down
	// s3CutsUploads drops the connection in the middle of an upload.
	s3CutsUploads
	// s3TruncatesObjects acknowledges an upload, of which the server keeps only half.
	s3TruncatesObjects
)

// startS3 starts an S3 server with the bucket "bucket" behind a faulty proxy, both on loopback and
// with TLS from a private CA. It gives the client static credentials, that CA and the proxy's endpoint, and
// returns the bucket's directory and the server's own URL.
func startS3(t *testing.T, fault *atomic.Int32) (bucket, direct string) {
	ca, certificate, key := privateCA(t)
	free, err := proc.FreeAddresses(1)
	bucket = filepath.Join(t.TempDir(), "bucket")
	if err != nil || os.Mkdir(bucket, 0o700) != nil {
		t.Fatal("cannot prepare the S3 server", err)
	}
	// rclone has no telemetry. Without a directory cache, it sees the files that the test truncates.
	server := exec.Command(*rcloneProgram, "serve", "s3", filepath.Dir(bucket), "--addr", free[0], "--auth-key", "test,"+s3Secret,
		"--config", "", "--cache-dir", t.TempDir(), "--dir-cache-time", "0", "--quiet", "--cert", certificate, "--key", key)
	server.Env, server.Stderr = []string{"HOME=" + t.TempDir()}, t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if conn, err := net.Dial("tcp", free[0]); err == nil {
			conn.Close()
			break
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: free[0]})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(textOf(t, ca)))
	proxy.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	proxy.ModifyResponse = func(r *http.Response) error {
		name := filepath.Join(filepath.Dir(bucket), r.Request.URL.Path)
		uploaded := r.Request.Method == http.MethodPut || r.Request.Method == http.MethodPost
		if info, err := os.Stat(name); err == nil && uploaded && fault.Load() == s3TruncatesObjects {
			return os.Truncate(name, info.Size()/2)
		}
		return nil
	}
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch f := fault.Load(); {
		case f == s3Down:
			http.Error(w, "", http.StatusServiceUnavailable)
			return
		case f == s3CutsUploads && r.Method == http.MethodPut:
			half, _ := io.ReadAll(io.LimitReader(r.Body, r.ContentLength/2))
			r.Body = io.NopCloser(bytes.NewReader(half))
		}
		proxy.ServeHTTP(w, r)
	}))
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		t.Fatal(err)
	}
	front.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	front.StartTLS()
	t.Cleanup(front.Close)
	t.Setenv("AWS_ENDPOINT_URL_S3", front.URL)
	t.Setenv("AWS_CA_BUNDLE", ca)
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": s3Secret, "AWS_SESSION_TOKEN": "", "AWS_REGION": "us-east-1"} {
		t.Setenv(name, value)
	}
	return bucket, "https://" + free[0]
}

// privateCA returns the files of a new CA's certificate, and of a certificate and key for 127.0.0.1 that it has issued.
func privateCA(t *testing.T) (ca, certificate, key string) {
	authority := &x509.Certificate{Subject: pkix.Name{CommonName: "test CA"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	server := &x509.Certificate{Subject: pkix.Name{CommonName: "s3"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	authorityKey, serverKey := ed25519.NewKeyFromSeed([]byte(rand.Text()+"padded")), ed25519.NewKeyFromSeed([]byte(rand.Text()+"padded"))
	save := func(kind string, der []byte, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return clitest.File(t, "pem", string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	issue := func(template *x509.Certificate, key ed25519.PrivateKey) string {
		template.NotAfter = time.Now().Add(time.Hour)
		der, err := x509.CreateCertificate(rand.Reader, template, authority, key.Public(), authorityKey)
		return save("CERTIFICATE", der, err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(serverKey)
	return issue(authority, authorityKey), issue(server, serverKey), save("PRIVATE KEY", der, err)
}

func TestClusterSurvivesTheLossOfEveryDiskWithS3(t *testing.T) {
	if *rcloneProgram == "" {
		t.Skip("run .ci/s3, or pass -rclone FILE")
	}
	var fault atomic.Int32
	bucket, direct := startS3(t, &fault)
	d := newDisaster(t, "s3://bucket/some/prefix")
	d.start()
	d.awaitReady()
	d.awaitBackup(d.set("x", "1"))
	for i := range 12 { // 6 MB, which takes two parts
		d.set(fmt.Sprint("large.", i), `"`+strings.Repeat(rand.Text(), 20_000)+`"`)
	}
	good := d.set("x", "2")
	d.awaitBackup(good)
	for i, problem := range []string{s3Down: "listing", s3CutsUploads: "uploading", s3TruncatesObjects: "truncated"} {
		if problem != "" {
			fault.Store(int32(i))
			d.set("x", `"lost"`)
			d.await(problem, func(s api.Status) bool {
				return strings.Contains(s.Backup.Problem, problem) && s.Backup.Revision == good
			})
		}
	}
	lost := d.token()
	d.destroy()

	// A node that dies before it has read its upload back leaves a truncated object.
	files, _ := filepath.Glob(filepath.Join(bucket, "some", "prefix", fmt.Sprintf("*-r%d-*.age", good)))
	if len(files) != 1 {
		t.Fatalf("the backups of revision %d are %v", good, files)
	}
	truncated := strings.Replace(files[0], fmt.Sprintf("-r%d-", good), fmt.Sprintf("-r%d-", lost), 1)
	if err := os.WriteFile(truncated, []byte(textOf(t, files[0])[:1<<20]), 0o600); err != nil {
		t.Fatal(err)
	}
	fault.Store(s3Down)
	d.start()
	d.await("the failure of the restore", func(s api.Status) bool { return !s.Ready && strings.Contains(s.NotReady, "listing the store") })
	fault.Store(s3Healthy)
	d.checkRestored("2", lost)
	d.awaitBackup(d.set("x", "3"))

	// The commands talk to the server itself.
	t.Setenv("AWS_ENDPOINT_URL_S3", direct)
	if err := os.WriteFile(filepath.Join(bucket, "monday.bak"), []byte("a file"), 0o600); err != nil {
		t.Fatal(err)
	}
	for location, want := range map[string]string{
		"s3://bucket/some":            "there are backups in s3://bucket/some/prefix/",
		"s3://bucket/some/prefix/new": "there are backups in s3://bucket/some/prefix/",
		"s3://bucket":                 "no automatic backup",
		"s3://bucket/monday.bak":      "", // servers differ in how they list an object
		"s3://bucket/other":           "the store holds no backups",
	} {
		got := clitest.Run(t.Context(), "", "verify", location)
		if got.Check(t, cli.ExitError, "", want); location != "s3://bucket/other" && strings.Contains(got.Stderr, "holds no backups") {
			t.Errorf("%s counts as empty", location)
		}
	}
	object := d.store + "/" + filepath.Base(files[0])
	t.Setenv("GSTATE_BACKUP_IDENTITY", d.identity)
	if got := clitest.MustRun(t, "", "diff", object, d.store); got != "~ x: 2 -> 3\n+ y: 1\n" {
		t.Errorf("diff prints %q", got)
	}
	clitest.Run(t.Context(), "", "verify", d.store+"/"+filepath.Base(truncated)).Check(t, cli.ExitError, "", filepath.Base(truncated))
	clitest.Run(t.Context(), "", "verify", "s3://missing/prefix").Check(t, cli.ExitError, "", "bucket does not exist")
	d.run("", "restore", object)
	d.checkValue("2")
	t.Setenv("AWS_CA_BUNDLE", "")
	untrusted := clitest.Run(t.Context(), "", "verify", d.store)
	if untrusted.Check(t, cli.ExitError, "", "AWS_CA_BUNDLE"); strings.Contains(untrusted.Stderr, "--certs") {
		t.Errorf("verify prints %q", untrusted.Stderr)
	}
}
