package server

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"example.com/gstate/transport/memnet"
)

func TestPartitionBlocksAllConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New()
		network, other := newPartitionNetwork(net.Host("a")), net.Host("b")
		listener, err := network.Listen(t.Context(), "a:1")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				go func() { _, _ = io.Copy(conn, conn); conn.Close() }()
			}
		}()
		echoes := func() error {
			conn, err := other.Dial(t.Context(), "a:1")
			if err != nil {
				return err
			}
			defer conn.Close()
			if _, err := io.WriteString(conn, "x"); err != nil {
				return err
			}
			_, err = io.ReadFull(conn, make([]byte, 1))
			return err
		}
		if err := echoes(); err != nil {
			t.Errorf("before the cut: %v", err)
		}
		open, err := other.Dial(t.Context(), "a:1")
		if err != nil {
			t.Fatal(err)
		}
		defer open.Close()
		synctest.Wait()
		network.readCommands(strings.NewReader("cut\n"))
		if _, err := open.Read(make([]byte, 1)); err == nil {
			t.Error("a connection has outlived the cut")
		}
		if echoes() == nil {
			t.Error("a connection has come about after the cut")
		}
		if _, err := network.Dial(t.Context(), "a:1"); !errors.Is(err, errPartitioned) {
			t.Errorf("dial after the cut: %v", err)
		}
		network.readCommands(strings.NewReader("connect\n"))
		if err := echoes(); err != nil {
			t.Errorf("connected again: %v", err)
		}
	})
}
