// Package memnet is an in-memory network with fault injection, for tests. Each
// [Host] implements transport.Network:
//
//	network := memnet.New()
//	cfgA.Network, cfgB.Network = network.Host("a"), network.Host("b")
//	// Open both nodes, then:
//	network.Hold("b", "a")    // b receives from a, but a does not receive from b
//	network.Release("b", "a") // the delayed replies arrive
//
// An address is "host:port" or just "host". The host part selects the route.
//
// # Faults
//
// Each direction between two hosts is a separate route. Pause and Crash apply to a
// host, Reset to a pair of hosts, and the other faults to one route. A fault
// affects all connections there at the same instant.
//
//	fault     connections                    dials                  undone by
//	Cut       data is held back              block                  Heal
//	Hold      as Cut, but independent of it  block                  Release
//	Pause     as Hold, for a whole host      block                  Resume
//	Delay     data arrives later             take one round trip    Delay(0)
//	Latency   as Delay, computed per write   take one round trip    Latency(nil)
//	Reset     both ends get an error         unaffected             -
//	Crash     the host's are reset           fail                   a new Host
//
// Only Reset and Crash lose data or cause errors. Heal delivers held data in order,
// as TCP retransmission does after a short outage. To simulate a long outage, call
// Reset too.
//
// # Differences from TCP
//
// As with TCP, data arrives complete and in order, a full buffer blocks the writer,
// deadlines work, and the peer of a closed connection reads the remaining data and
// then io.EOF. Each direction buffers [BufferBytes]. A listener queues 128
// connections, after which dials block.
//
// Unlike TCP, the first write after the peer's close has arrived fails, closing
// with unread data does not cause a reset, and chosen ports are never reused.
//
// # Concurrency and virtual time
//
// All methods are safe for concurrent use; one lock guards the whole network. The
// package keeps no goroutines. Inside a testing/synctest bubble, blocked calls are
// durably blocked, so virtual time advances. Use a network either entirely inside
// one bubble or entirely outside. Without a Delay, delivery is instantaneous, so
// two nodes that reply to each other forever stop the virtual clock.
package memnet
