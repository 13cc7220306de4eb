package proc

import (
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
)

func TestNohupIsRespected(t *testing.T) {
	nohup := func(s os.Signal) bool { return s == syscall.SIGHUP }
	if slices.Contains(ShutdownSignals(nohup), os.Signal(syscall.SIGHUP)) {
		t.Error("a terminal that is closed ends the program in spite of nohup")
	}
}

func TestFreeAddressesAreDifferentAndBelowThePortsOfConnections(t *testing.T) {
	addresses, err := FreeAddresses(50)
	if err != nil {
		t.Fatal(err)
	}
	seen := make(map[string]bool)
	for _, address := range addresses {
		resolved, err := net.ResolveTCPAddr("tcp", address)
		if err != nil || seen[address] || resolved.Port < firstPort || resolved.Port > lastPort || !resolved.IP.IsLoopback() {
			t.Errorf("address %s, error %v, seen before: %v", address, err, seen[address])
		}
		seen[address] = true
	}
}
