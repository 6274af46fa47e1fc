// Package aio submits batched or asynchronous reads and writes to Linux. It uses io_submit, which
// is available in containers that forbid io_uring.
package aio
