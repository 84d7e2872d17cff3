// Package probe answers load balancer health checks only while this node is the owner. Other nodes
// refuse the connection. The kernel guard (Listen in vip/guard) ensures that no answer is sent
// after the lease ends.
package probe
