package network

import (
	"encoding/binary"
	"net/netip"
)

// The fields of an IPv4 header that the switch reads or changes.
const (
	headerBytes       = 20
	lengthOffset      = 2
	protocolOffset    = 9
	ipSumOffset       = 10
	sourceOffset      = 12
	destinationOffset = 16
	protocolTCP       = 6
)

// The fields of a TCP header that reset changes.
const (
	tcpBytes       = 20
	tcpSizeOffset  = 12
	tcpFlagsOffset = 13
	tcpSumOffset   = 16
	flagSYN        = 0x02
	flagRST        = 0x04
	flagACK        = 0x10
)

// destination returns an IPv4 packet's destination, or the zero address for anything else, such as
// the IPv6 packets that a kernel sends.
func destination(packet []byte) netip.Addr {
	if len(packet) < headerBytes || packet[0]>>4 != 4 {
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte(packet[destinationOffset:]))
}

// headerOf returns the length of a packet's IPv4 header.
func headerOf(packet []byte) int { return int(packet[0]&0xf) * 4 }

// flip flips one bit after the IP header, where the transport checksum covers it. A packet without
// a payload is unchanged.
func flip(packet []byte, bit int) {
	if headerOf(packet) >= len(packet) {
		return
	}
	body := packet[headerOf(packet):]
	bit %= len(body) * 8
	body[bit/8] ^= 1 << (bit % 8)
}

// reset turns a TCP packet into a reset with the same sequence number, so that the receiver accepts
// it. SYN packets and other protocols are unchanged.
func reset(packet []byte) []byte {
	header := headerOf(packet)
	if packet[protocolOffset] != protocolTCP || len(packet) < header+tcpBytes {
		return packet
	}
	tcp := packet[header : header+tcpBytes]
	if tcp[tcpFlagsOffset]&flagSYN != 0 {
		return packet
	}
	tcp[tcpSizeOffset] = tcpBytes / 4 << 4
	tcp[tcpFlagsOffset] = flagRST | flagACK
	packet = packet[:header+tcpBytes]
	binary.BigEndian.PutUint16(packet[lengthOffset:], uint16(len(packet)))
	setSum(packet[:header], ipSumOffset, 0)
	addresses := packet[sourceOffset : destinationOffset+4]
	setSum(tcp, tcpSumOffset, sum(addresses)+protocolTCP+tcpBytes)
	return packet
}

// setSum writes the Internet checksum of bytes plus the partial sum other at offset.
func setSum(bytes []byte, offset int, other uint32) {
	field := bytes[offset:]
	binary.BigEndian.PutUint16(field, 0)
	total := other + sum(bytes)
	for total>>16 != 0 {
		total = total&0xffff + total>>16
	}
	binary.BigEndian.PutUint16(field, ^uint16(total))
}

// sum adds up an even number of bytes as 16-bit numbers.
func sum(bytes []byte) uint32 {
	var total uint32
	for i := 0; i < len(bytes); i += 2 {
		total += uint32(binary.BigEndian.Uint16(bytes[i:]))
	}
	return total
}
