// Package ports has the addresses of an example's instances on this machine.
package ports

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
)

// Offset is the value of the environment variable PORT_OFFSET, and ErrOffset is the error of parsing it.
var Offset, ErrOffset = strconv.ParseUint(cmp.Or(os.Getenv("PORT_OFFSET"), "0"), 10, 15)

// Loopback returns the loopback address whose port is port plus [Offset].
func Loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port+int(Offset)) }

// Service returns the HTTP address of a member. The members are numbered from 0.
func Service(member int) string { return Loopback(8001 + member) }

// URLs returns the base URLs of the three members' services.
func URLs() []string {
	return []string{"http://" + Service(0), "http://" + Service(1), "http://" + Service(2)}
}
