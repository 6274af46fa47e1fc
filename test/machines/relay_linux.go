package machines

// The relay delays packets in user space, because many kernels lack netem. Each machine routes its
// packets for the others to a TUN device. The relay reads them, holds them in one FIFO queue, and
// writes them to the device of their destination.
//
// The relay is a second process of the current program, so that it never waits for the goroutines
// or the garbage collector of a load generator. It sleeps in ppoll, because Go's timers can be a
// millisecond late. The devices offload checksums and TCP segmentation, so that up to 64 KiB pass
// with one read and one write.

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	relayName   = "quorate-test-delay" // argument 0 of the relay process
	firstDevice = 3                    // descriptor of the first machine's device in that process

	offloadHeaderBytes = 10 // struct virtio_net_hdr, which precedes each packet
	ipv4HeaderBytes    = 20 // ends with the destination address
	maxPacketBytes     = offloadHeaderBytes + 1<<16
	maxQueuedPackets   = 1 << 14 // more are dropped, as in a router
)

// init turns this process into the relay if startRelay started it.
func init() {
	if len(os.Args) < 2 || os.Args[0] != relayName {
		return
	}
	if err := runRelay(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, relayName+":", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// startRelay creates the devices and starts the relay. The relay exits when its standard input
// closes, which also happens if this process is killed. The devices disappear with it.
func (w *Network) startRelay(oneWay time.Duration) (stop func() error, err error) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = append([]string{relayName, oneWay.String()}, w.hosts...)
	// The relay reuses its buffers, and has no other goroutine to yield to.
	cmd.Env = append(os.Environ(), "GOGC=off", "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1")
	cmd.Stderr = os.Stderr
	// Ctrl-C must not break the links while the servers are shutting down.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	for i := range w.hosts {
		var device *os.File
		if err := w.Inside(i, func() (err error) { device, err = openDevice(); return err }); err != nil {
			return nil, err
		}
		defer device.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, device)
	}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func() error {
		if err := errors.Join(stdin.Close(), cmd.Wait()); err != nil {
			return fmt.Errorf("%s: %w", relayName, err)
		}
		return nil
	}, nil
}

// openDevice creates delayDevice in the current network namespace.
func openDevice() (*os.File, error) {
	request, err := unix.NewIfreq(delayDevice)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	fd, err := unix.Open(tunPath, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", tunPath, err)
	}
	if err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err == nil {
		err = unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create a TUN device: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), delayDevice), nil
}

// relay is the state of the relay process.
type relay struct {
	oneWay     time.Duration
	devices    map[[4]byte]int32 // descriptors by the machine's address
	queue      [maxQueuedPackets]packet
	head, size int      // of the ring buffer in queue
	free       [][]byte // unused buffers
}

type packet struct {
	due    time.Time
	device int32
	data   []byte
}

func runRelay(delay string, hosts []string) (err error) {
	r := &relay{devices: map[[4]byte]int32{}}
	if r.oneWay, err = time.ParseDuration(delay); err != nil {
		return err
	}
	polled := []unix.PollFd{{Fd: int32(unix.Stdin), Events: unix.POLLIN}}
	for i, host := range hosts {
		addr, err := netip.ParseAddr(host)
		if err != nil {
			return err
		}
		r.devices[addr.As4()] = int32(firstDevice + i)
		polled = append(polled, unix.PollFd{Fd: int32(firstDevice + i), Events: unix.POLLIN})
	}
	raisePriority()
	for polled[0].Revents == 0 {
		if err := r.wait(polled); err != nil {
			return err
		}
		for _, p := range polled[1:] {
			if p.Revents == 0 {
				continue
			}
			if err := r.receive(p.Fd); err != nil {
				return err
			}
		}
		r.deliver()
	}
	return nil
}

// raisePriority lets the relay preempt busy servers, as a network interrupt would. It ignores
// errors: without the privilege, the relay still works but is less punctual under load.
func raisePriority() {
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0) != nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, -20)
		}
	}
}

// wait sleeps until a descriptor is readable or the oldest packet is due.
func (r *relay) wait(polled []unix.PollFd) error {
	var timeout *unix.Timespec
	if r.size > 0 {
		left := unix.NsecToTimespec(int64(max(time.Until(r.queue[r.head].due), 0)))
		timeout = &left
	}
	// Raw system calls keep Go's scheduler from waking other threads for each packet.
	_, _, errno := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&polled[0])), uintptr(len(polled)),
		uintptr(unsafe.Pointer(timeout)), 0, 0, 0)
	if errno != 0 && errno != unix.EINTR {
		return fmt.Errorf("ppoll: %w", errno)
	}
	return nil
}

// receive queues one packet from a readable device.
func (r *relay) receive(device int32) error {
	if len(r.free) == 0 {
		r.free = append(r.free, make([]byte, maxPacketBytes))
	}
	buffer, due := r.free[len(r.free)-1], time.Now().Add(r.oneWay)
	n, errno := transfer(unix.SYS_READ, device, buffer)
	if errno != 0 {
		return fmt.Errorf("read a packet: %w", errno)
	}
	header := buffer[offloadHeaderBytes:][:ipv4HeaderBytes]
	if n < offloadHeaderBytes+ipv4HeaderBytes || header[0]>>4 != 4 {
		return nil
	}
	if to, known := r.devices[[4]byte(header[ipv4HeaderBytes-4:])]; known && r.size < len(r.queue) {
		r.queue[(r.head+r.size)%len(r.queue)] = packet{due, to, buffer[:n]}
		r.free, r.size = r.free[:len(r.free)-1], r.size+1
	}
	return nil
}

// deliver sends the packets that are due.
func (r *relay) deliver() {
	for now := time.Now(); r.size > 0 && !r.queue[r.head].due.After(now); r.size-- {
		p := r.queue[r.head]
		_, _ = transfer(unix.SYS_WRITE, p.device, p.data) // a failed write is a lost packet
		r.free, r.head = append(r.free, p.data[:maxPacketBytes]), (r.head+1)%len(r.queue)
	}
}

// transfer makes a raw read or write system call.
func transfer(call uintptr, device int32, data []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall(call, uintptr(device), uintptr(unsafe.Pointer(&data[0])), uintptr(len(data)))
	return int(n), errno
}
