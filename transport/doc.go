// Package transport carries all traffic between the nodes of a gstate cluster over
// one TCP port: Raft's connections and gstate's own RPCs.
//
// Most services use this package only to choose a [Network] for package cluster:
//
//	dir, err := certs.OpenFolder("/etc/service/certs", func(err error) { log.Print(err) })
//	cfg.Network = transport.TLS{Credentials: dir.Credentials}
//
// Package cluster calls [Open], passes [Transport.StreamLayer] to Raft, and sends
// RPCs with [Transport.Call] to handlers registered with [Transport.Handle].
//
// # Guarantees
//
//   - A connection is used only after a handshake has checked the protocol version, the cluster ID,
//     the target's node ID and the caller's membership. A rejected peer receives the reason. Test:
//     TestMismatchedPeersAreRejected.
//   - With [TLS], both ends prove their node IDs first. In plaintext, IDs are unauthenticated and
//     only catch misconfiguration. Plaintext is limited to loopback addresses unless [Plaintext] is
//     chosen. A certificate is rejected if it is missing, has expired, is from another CA or names
//     another member. Test: TestCertificateOfAnotherMemberIsRejected.
//   - Replaced certificate files take effect on the next connection, without a restart. While the
//     new files do not match each other, the old ones stay in use. Test:
//     TestChangedFilesAreReloaded.
//   - Nodes are addressed by ID. The address is resolved at every dial, so nodes can move. While
//     DNS fails, a name's last answer is dialed; see [Network]. If that address refuses or belongs
//     to another node, the error says so only in its text. Test: TestEveryDialResolvesTheAddress.
//   - Call returns no later than when its context is done, never sends a request twice, and reports
//     whether the request may have been sent. Test: TestConnectionLossReportsWhatWasSent.
//   - Every RPC frame has a checksum. A corrupt frame closes the connection. Test:
//     TestCorruptFrameIsRejected.
//   - The memory, goroutines and connections that peers can consume are bounded by [Config]. Test:
//     TestConnectionsBeyondTheLimitAreRejected.
//   - A node that has not joined can send one request per connection with [Ask], and does not use
//     up the members' connection limit. Test: TestIdleGuestsDoNotBlockOtherPeers.
//   - After [Transport.Close], no goroutine, handler or connection remains, including Raft's. Test:
//     TestCloseOverTCPLeaksNothing.
//
// The transport does not retry or order calls. Exactly-once writes come from the
// sessions of package fsm.
//
// # Names
//
// A node looks a peer's host name up at every dial, and keeps the last answer in memory. Package
// cluster also looks up all members' names in the background: a member every 5 s, and a mirror
// every 30 s.
//
//   - If the lookup succeeds within 200 ms, the node dials the answer. Of several addresses, it
//     tries the next when one has failed or has been silent for 300 ms.
//   - If the lookup fails, also with "no such host", the node dials the last answer.
//   - If the lookup takes longer, the node dials the last answer meanwhile, and abandons that dial
//     if the new answer differs.
//   - If the lookup is slow and there is no earlier answer, the node connects when the answer
//     arrives. A lookup may take a minute, whatever the timeout of the dial.
//
// In the last three cases the node logs "waiting for DNS" or "DNS is slow or failing", at most once
// a minute for each name.
//
// A member that has moved can win an election while its name still leads to its old address. If no
// member has dialed it after three election timeouts, that leader hands over, provided that the
// other voters are a quorum.
//
// A remembered address may belong to another machine by now, so a refusal or an unrelated node
// there proves nothing. While DNS fails:
//
//   - A killed leader is replaced after one heartbeat timeout, as if its machine had vanished. A
//     slow lookup adds 200 ms to a new connection.
//   - If a name no longer exists and its last address has been silent for about 200 ms, as with a
//     deleted pod, calls to that member fail at once. The node keeps dialing the address, and uses
//     it again when it responds.
//   - No member or mirror stops because another cluster responds at such an address.
//   - No node joins through a name.
//
// In the repository, docs/internals/formats.md describes the wire protocol, flow control and
// keepalives.
package transport
