// Package machines simulates machines with Linux network namespaces. Each has its own address, and
// a bridge connects them to each other and to the test. Every server can therefore use the default
// Redis port and bind addresses. Tests can break or delay links, and change addresses and host
// names.
package machines
