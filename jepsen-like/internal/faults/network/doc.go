// Package network connects the nodes of a cluster on one machine, and lets each direction between
// two nodes fail independently. Connections from the harness to a node are never disturbed. The
// seed determines the fate of the n-th packet of each direction.
//
// In the mode [Namespaces], each node has a Linux network namespace with one TUN device. A switch
// in this process reads every IP packet, decides its fate, and writes it to the destination's
// device when it is due. The nodes' kernels do the rest, such as retransmitting. The namespaces are
// anonymous and disappear with their processes, and the machine's own network is untouched. This
// mode needs root, /dev/net/tun and IPv4.
//
// In the mode [Proxies], each node reaches each peer through a separate port of this process. That
// needs no privileges, but the kernel acknowledges all bytes, so streams can be delayed, cut and
// reset but packets cannot be lost. The mode [Plain] has no faults.
package network
