package clitest

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Terminal is the master side of a pseudo-terminal.
type Terminal struct {
	*os.File
	// screen reads the program's output.
	screen *bufio.Reader
	// Program is the program's side.
	Program *os.File
}

// OpenTerminal opens a pseudo-terminal, and closes it at the end of the test.
func OpenTerminal(t *testing.T) *Terminal {
	t.Helper()
	typed, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { typed.Close() })
	if err := unix.IoctlSetPointerInt(int(typed.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(typed.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { program.Close() })
	return &Terminal{File: typed, screen: bufio.NewReader(typed), Program: program}
}

// Await reads lines until one contains text.
func (s *Terminal) Await(t *testing.T, text string) {
	t.Helper()
	for {
		line, err := s.screen.ReadString('\n')
		if strings.Contains(line, text) {
			return
		}
		if err != nil {
			t.Fatalf("the terminal does not show %q: %v", text, err)
		}
	}
}
