package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A link delays IP packets instead of the bytes of a connection, so the kernel's TCP sees the round trip, and pays for its
// slow start. It is a TUN device that returns each packet with its two addresses swapped. What is sent to farHost thus arrives
// at nearHost, where all replicas listen. Both are loopback addresses, so the libraries are configured as behind the proxies.
const (
	linkName = "link0"
	// The device passes large segments, which the kernel counts as packets of 1,500 bytes. Each begins with a struct
	// virtio_net_hdr, and then has the IPv4 header with its addresses at offset 12.
	addressesAt = 10 + 12
	packetBytes = 10 + 64<<10
	// packetsMax is far above what TCP's buffers let all connections have in flight.
	packetsMax = 16 << 10
)

// startLink creates the link for the life of the process, which must have a network namespace of its own.
func startLink(roundTrip time.Duration) error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return err
	}
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 {
			return errors.New("this changes the network's settings, so run it under unshare --net")
		}
	}

	device, err := openDevice()
	if err != nil {
		return err
	}
	err = os.WriteFile("/proc/sys/net/ipv4/conf/"+linkName+"/route_localnet", []byte("1"), 0)
	if err != nil {
		return err
	}
	for _, arguments := range []string{
		"address add " + nearHost + " peer " + farHost + " scope global dev " + linkName,
		"link set " + linkName + " up txqueuelen 10000",
	} {
		out, err := exec.Command("ip", strings.Fields(arguments)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("ip %s: %w: %s", arguments, err, out)
		}
	}

	go reflectPackets(device, roundTrip/2)
	return nil
}

func openDevice() (int, error) {
	device, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	request, err := unix.NewIfreq(linkName)
	if err != nil {
		return 0, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(device, unix.TUNSETIFF, request); err != nil {
		return 0, err
	}
	return device, unix.IoctlSetInt(device, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
}

// reflectPackets returns each packet to the device after a delay. Swapping the addresses leaves the checksums valid.
func reflectPackets(device int, delay time.Duration) {
	type packet struct {
		due   time.Time
		bytes []byte
	}
	inFlight := make(chan packet, packetsMax)
	free := make(chan []byte, packetsMax+2)
	go func() {
		for p := range inFlight {
			nap(time.Until(p.due))
			_, _ = unix.Write(device, p.bytes) // TCP repeats a lost packet
			free <- p.bytes[:packetBytes]
		}
	}()

	for {
		if len(free) == 0 {
			free <- make([]byte, packetBytes)
		}
		b := <-free
		n, err := unix.Read(device, b)
		if err != nil {
			exit(fmt.Errorf("reading from the link: %w", err))
		}

		source, destination := (*[4]byte)(b[addressesAt:]), (*[4]byte)(b[addressesAt+4:])
		*source, *destination = *destination, *source
		inFlight <- packet{due: time.Now().Add(delay), bytes: b[:n]}
	}
}
