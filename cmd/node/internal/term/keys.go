package term

import (
	"bytes"
	"io"
	"os"

	"golang.org/x/term"
)

// quitKeys are q, and the keys that raw mode no longer turns into signals or EOF: Ctrl-C, Ctrl-D
// and Ctrl-\.
const quitKeys = "qQ\x03\x04\x1c"

// OnQuitKey calls quit when the user presses q or Ctrl-C. It puts the terminal in into raw mode
// until restore is called, and does nothing if in is not a terminal.
func (s *Screen) OnQuitKey(in io.Reader, quit func()) (restore func()) {
	file, ok := in.(*os.File)
	if !ok {
		return func() {}
	}
	fd := int(file.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return func() {}
	}
	// The read cannot be canceled, so this goroutine runs until a quit key, EOF or process exit.
	go func() {
		for keys := make([]byte, 16); ; {
			n, err := file.Read(keys)
			if bytes.ContainsAny(keys[:n], quitKeys) {
				quit()
				return
			}
			if err != nil {
				return
			}
		}
	}()
	out := s.Out
	s.Out = crlfWriter{out}
	return func() {
		s.Out = out
		_ = term.Restore(fd, before) // a closed terminal needs no cleanup
	}
}

// crlfWriter adds the carriage returns that a terminal in raw mode does not.
type crlfWriter struct{ out io.Writer }

func (w crlfWriter) Write(p []byte) (int, error) {
	if _, err := w.out.Write(bytes.ReplaceAll(p, []byte("\n"), []byte("\r\n"))); err != nil {
		return 0, err
	}
	return len(p), nil
}
