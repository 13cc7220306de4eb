//go:build unix

package browser

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// firefoxPreferences keep Firefox off the network. It resolves no name but insecureHost.
const firefoxPreferences = `
user_pref("network.dns.disabled", true);
user_pref("network.dns.localDomains", "` + insecureHost + `");
user_pref("network.trr.mode", 5);
user_pref("network.proxy.type", 0);
user_pref("network.http.http3.enable", false);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.connectivity-service.enabled", false);
user_pref("app.normandy.enabled", false);
user_pref("datareporting.policy.dataSubmissionEnabled", false);
user_pref("dom.push.connection.enabled", false);
user_pref("extensions.update.enabled", false);
user_pref("media.gmp-manager.updateEnabled", false);
`

// firefox is a session of WebDriver BiDi (https://w3c.github.io/webdriver-bidi/). Only the test's goroutine may use it.
type firefox struct {
	t      *testing.T
	ctx    context.Context
	conn   *websocket.Conn
	lastID int
	views  map[string]*view // by browsing context
}

type object = map[string]any

// openFirefox starts Firefox for the duration of the test.
func openFirefox(t *testing.T) *firefox {
	program, profile := findProgram(t, "firefox", *firefoxFile, "firefox-esr", "firefox"), t.TempDir()
	check(os.WriteFile(filepath.Join(profile, "user.js"), []byte(firefoxPreferences), 0o644))
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	command := exec.CommandContext(ctx, program, "--headless", "--no-remote", "--profile", profile, "--remote-debugging-port", "0", "about:blank")
	command.Env = append(os.Environ(), "HOME="+profile, "MOZ_CRASHREPORTER_DISABLE=1")
	// The content processes must end too, before the profile is removed.
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	output := must(command.StderrPipe())
	check(command.Start())
	t.Cleanup(func() { cancel(); _ = command.Wait() })

	for lines := bufio.NewScanner(output); lines.Scan(); {
		url, found := strings.CutPrefix(lines.Text(), "WebDriver BiDi listening on ")
		if !found {
			t.Log(lines.Text())
			continue
		}
		go func() { _, _ = io.Copy(io.Discard, output) }()
		conn, _, err := websocket.Dial(ctx, url+"/session", nil)
		check(err)
		t.Cleanup(func() { _ = conn.CloseNow() })
		conn.SetReadLimit(-1)
		f := &firefox{t: t, ctx: ctx, conn: conn, views: map[string]*view{}}
		f.mustCall("session.new", object{"capabilities": object{"alwaysMatch": object{"acceptInsecureCerts": true}}})
		f.mustCall("session.subscribe", object{"events": []string{"log.entryAdded"}})
		return f
	}
	t.Fatal("Firefox has not said where it listens")
	return nil
}

// firefoxResult has the fields that the tests need from the results of all commands.
type firefoxResult struct {
	Context          string
	Result           struct{ Value json.RawMessage }
	ExceptionDetails *struct{ Text string }
}

// call runs a command. Meanwhile, it passes the console's errors and warnings to their views.
func (f *firefox) call(method string, params object) (firefoxResult, error) {
	f.lastID++
	err := wsjson.Write(f.ctx, f.conn, object{"id": f.lastID, "method": method, "params": params})
	for err == nil {
		var message struct {
			ID             int
			Error, Message string
			Result         firefoxResult
			Params         struct {
				Level, Text string
				Source      struct{ Context string }
			}
		}
		err = wsjson.Read(f.ctx, f.conn, &message)
		entry := message.Params
		v := f.views[entry.Source.Context]
		switch {
		case message.Error != "":
			err = fmt.Errorf("%s: %s: %s", method, message.Error, message.Message)
		case message.Result.ExceptionDetails != nil:
			err = errors.New(message.Result.ExceptionDetails.Text)
		case message.ID == f.lastID:
			return message.Result, err
		case v != nil && (entry.Level == "error" || entry.Level == "warn"):
			v.said.add(entry.Text)
		}
	}
	return firefoxResult{}, err
}

func (f *firefox) mustCall(method string, params object) firefoxResult {
	f.t.Helper()
	result, err := f.call(method, params)
	if err != nil {
		f.t.Fatal(err)
	}
	return result
}

func (f *firefox) open(url string) *view {
	f.t.Helper()
	id := f.mustCall("browsingContext.create", object{"type": "window"}).Context
	f.views[id] = &view{T: f.t, window: firefoxWindow{f, id}}
	f.mustCall("browsingContext.setViewport", object{"context": id, "viewport": object{"width": 1440, "height": 1000}})
	f.mustCall("browsingContext.navigate", object{"context": id, "url": url, "wait": "complete"})
	return f.views[id]
}

// firefoxWindow implements window.
type firefoxWindow struct {
	browser *firefox
	id      string
}

// evaluate returns the JSON of a script's value, if that is a string, a number or a boolean.
func (w firefoxWindow) evaluate(script string) (json.RawMessage, error) {
	result, err := w.browser.call("script.evaluate", object{"expression": script, "target": object{"context": w.id}, "awaitPromise": false})
	return result.Result.Value, err
}

func (w firefoxWindow) run(script string) error {
	_, err := w.evaluate(script + "\n;undefined")
	return err
}

func (w firefoxWindow) text(expression string) (text string, err error) {
	value, err := w.evaluate(expression)
	if err == nil {
		err = json.Unmarshal(value, &text)
	}
	return text, err
}

func (w firefoxWindow) await(expression string) error {
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		value, err := w.evaluate("!!(" + expression + ")")
		if err != nil || string(value) == "true" {
			return err
		}
	}
	return context.DeadlineExceeded
}

func (w firefoxWindow) click(selector string) error {
	err := w.await(having(selector))
	if err != nil {
		return err
	}
	center, err := w.text(`((e) => {
		e.scrollIntoView({ block: 'center' });
		const { x, y, width, height } = e.getBoundingClientRect();
		return JSON.stringify({ type: 'pointerMove', x: x + width / 2, y: y + height / 2 });
	})(` + having(selector) + `)`)
	if err != nil {
		return err
	}
	return w.perform("pointer", json.RawMessage(center), object{"type": "pointerDown", "button": 0}, object{"type": "pointerUp", "button": 0})
}

func (w firefoxWindow) fill(selector, text string) error {
	err := w.await(`((e) => e && (e.value = '', e.focus(), true))(` + having(selector) + `)`)
	if err != nil {
		return err
	}
	const enter = "\ue007"
	var keys []any
	for _, key := range strings.ReplaceAll(text, "\n", enter) {
		keys = append(keys, object{"type": "keyDown", "value": string(key)}, object{"type": "keyUp", "value": string(key)})
	}
	return w.perform("key", keys...)
}

func (w firefoxWindow) perform(device string, actions ...any) error {
	_, err := w.browser.call("input.performActions", object{"context": w.id, "actions": []object{{"type": device, "id": device, "actions": actions}}})
	return err
}
