//go:build unix

package browser

import (
	"bufio"
	"context"
	"flag"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

var (
	chromium    = flag.String("chromium", "", "Chromium's `file` (default: the one in PATH)")
	firefoxFile = flag.String("firefox", "", "Firefox's `file` (default: the one in PATH)")
	screenshots = flag.String("screenshots", "", "`directory` for screenshots of the page")
)

// testTimeout is the timeout of a whole test. It allows for a busy machine.
const testTimeout = 3 * time.Minute

// findBrowser returns the path of Chromium, or skips the test.
func findBrowser(t *testing.T) string {
	return findProgram(t, "chromium", *chromium, "chromium", "chromium-browser", "google-chrome", "google-chrome-stable", "chrome")
}

// findProgram returns the path of the first of names in PATH, or skips the test. If the flag has chosen a file, that must exist.
func findProgram(t *testing.T, flagName, chosen string, names ...string) string {
	if chosen != "" {
		names = []string{chosen}
	}
	for _, name := range names {
		file, err := exec.LookPath(name)
		if err == nil {
			return file
		}
	}
	if chosen != "" {
		t.Fatalf("-%s: %q is not an executable file", flagName, chosen)
	}
	t.Skipf("NOT RUN: PATH has none of %q; install one, or name it with -%s", names, flagName)
	return ""
}

// binaries is the directory of the program under test.
var binaries string

func TestMain(m *testing.M) {
	var err error
	if binaries, err = os.MkdirTemp("", "gstate-browser"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(binaries)
	m.Run()
}

// build builds cmd/node once for all tests.
var build = sync.OnceValues(func() ([]byte, error) {
	command := exec.Command("go", "build", "-o", filepath.Join(binaries, "node"), "./cmd/node")
	command.Dir = "../../../.."
	return command.CombinedOutput()
})

// buildNode returns the path of the cmd/node binary.
func buildNode(t *testing.T) string {
	t.Helper()
	if output, err := build(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return filepath.Join(binaries, "node")
}

// openDemo starts the demo, waits until it is ready and returns the URL of its UI. The demo stops when
// the test ends.
func openDemo(t *testing.T) string {
	t.Helper()
	demo := exec.Command(buildNode(t), "demo", "--for", "3s", "--keep")
	demo.Stderr = os.Stderr
	output, err := demo.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := demo.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = demo.Process.Signal(os.Interrupt)
		_, _ = io.Copy(io.Discard, output)
		_ = demo.Wait()
	})
	address := regexp.MustCompile(`http://\S+/ in a browser`)
	for lines := bufio.NewScanner(output); lines.Scan(); {
		t.Log(lines.Text())
		if found := address.FindString(lines.Text()); found != "" {
			go func() { _, _ = io.Copy(io.Discard, output) }()
			return found[:len(found)-len(" in a browser")]
		}
	}
	t.Fatal("the demo has not said where its page is")
	return ""
}

// openNode runs a single-node cluster with extra settings until the test ends, and returns the URL of its
// UI.
func openNode(t *testing.T, settings ...string) string {
	t.Helper()
	url, _ := startNode(t, settings...)
	return url
}

// startNode is like openNode, and also returns a function that stops the node early.
func startNode(t *testing.T, settings ...string) (url string, stop func()) {
	t.Helper()
	return runNode(t, append([]string{"--id", "a", "--data", filepath.Join(t.TempDir(), "a"), "--peers", "a=127.0.0.1:0"}, settings...)...)
}

// runNode is like startNode, but settings must select the kind of node.
func runNode(t *testing.T, settings ...string) (url string, stop func()) {
	t.Helper()
	node := exec.Command(buildNode(t), append([]string{"run", "--until-input-ends", "--http", "127.0.0.1:0"}, settings...)...)
	input, err := node.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := node.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { input.Close(); _ = node.Wait() })
	t.Cleanup(stop)
	timeout := time.AfterFunc(time.Minute, stop)
	defer timeout.Stop()
	ready, err := bufio.NewReader(output).ReadString('\n')
	if err != nil {
		t.Fatalf("the node has not become ready: %v", err)
	}
	return regexp.MustCompile(`http://[^ ]+`).FindString(ready), stop
}

// set merges a value into the root, as a non-browser client with full access.
func set(t *testing.T, url, value string) {
	t.Helper()
	put(t, url+"/v1/state/?merge=true&timeout=60s", value)
}

// put sends a PUT request with full access.
func put(t *testing.T, url, value string) {
	t.Helper()
	request, err := http.NewRequest("PUT", url, strings.NewReader(value))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer all")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatal(response.Status)
	}
}

// openBrowser starts a browser for the duration of the test, and returns its first tab.
func openBrowser(t *testing.T, extra ...chromedp.ExecAllocatorOption) context.Context {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(findBrowser(t)),
		chromedp.DisableGPU, chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	options = append(options, extra...)
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium does not start as root otherwise
	}
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}

// complaints collects the errors and warnings from a tab's console.
type complaints struct {
	mu       sync.Mutex
	messages []string
}

// listen collects messages until the tab is closed.
func (c *complaints) listen(tab context.Context) {
	messages := chromedp.Console(tab)
	go func() {
		for message, err := range messages {
			if err != nil {
				return
			}
			if message.Type == "error" || message.Type == "warning" || message.Type == chromedp.ConsoleException {
				c.add(message.Text)
			}
		}
	}()
}

func (c *complaints) add(message string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.messages = append(c.messages, message)
}

// check reports each collected message as a test failure, unless it contains an expected text.
func (c *complaints) check(t *testing.T, expected ...string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, text := range c.messages {
		if !slices.ContainsFunc(expected, func(part string) bool { return strings.Contains(text, part) }) {
			t.Errorf("the browser's console says: %s", text)
		}
	}
}
