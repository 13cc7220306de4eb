//go:build unix

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// sizes are the window sizes of the screenshots.
var sizes = []struct {
	name          string
	width, height int64
	mobile        bool
}{{"phone", 390, 844, true}, {"tablet", 820, 1180, true}, {"desktop", 1440, 1000, false}}

// picture saves screenshots of the page in all sizes, light and dark. It does nothing in Firefox.
func picture(t *testing.T, v *view, name string) {
	t.Helper()
	if *screenshots == "" || v.tab == nil {
		return
	}
	if err := os.MkdirAll(*screenshots, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, size := range sizes {
		options := []chromedp.EmulateViewportOption{chromedp.EmulateScale(1)}
		if size.mobile {
			options = append(options, chromedp.EmulateMobile)
		}
		v.do(chromedp.EmulateViewport(size.width, size.height, options...))
		for _, scheme := range []string{"light", "dark"} {
			look := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
			if _, err := chromedp.Call(v.tab, emulation.SetEmulatedMedia, look); err != nil {
				t.Fatal(err)
			}
			v.do(chromedp.Sleep(200 * time.Millisecond)) // wait for rendering
			shot, err := chromedp.Run(v.tab, chromedp.FullScreenshot(100))
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(*screenshots, fmt.Sprintf("%s-%s-%s.png", name, size.name, scheme))
			if err := os.WriteFile(file, shot, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}
