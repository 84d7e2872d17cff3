// Package inetsum computes the Internet checksum (RFC 1071).
package inetsum

// Of returns the checksum of a packet. An odd length is padded with a zero byte.
func Of(packet []byte) uint16 {
	var sum uint32
	for i, octet := range packet {
		sum += uint32(octet) << (8 * (1 - i%2))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
