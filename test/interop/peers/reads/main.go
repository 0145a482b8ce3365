// Command reads does only the system calls that a pull needs. It reads the records of one queue from a cached file in
// which eight queues alternate, and writes each 32 of them to a socket. The benchmarks use it as the limit for pulls.
//
// The arguments are a path for the file, the length and the number of its records, and the seconds to run. It prints
// the microseconds of CPU time for a record. The reading end of the socket has another thread, and is not counted.
package main

import (
	"fmt"
	"log"
	"net"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"
)

const queues, pull = 8, 32

func main() {
	size, count := must(strconv.Atoi(os.Args[2])), must(strconv.Atoi(os.Args[3]))
	duration := must(time.ParseDuration(os.Args[4] + "s"))
	file := must(os.Create(os.Args[1]))
	defer os.Remove(os.Args[1])
	answer := make([]byte, pull*size)
	for i := 0; i < count; i += pull {
		must(file.Write(answer))
	}

	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go discard(listener.Addr().String())
	// Fd makes the socket blocking, so that Go's poller takes no part.
	socket := must(must(listener.Accept()).(*net.TCPConn).File())
	from, to := int(file.Fd()), int(socket.Fd())

	runtime.LockOSThread()
	began, cpu, records := time.Now(), threadTime(), 0
	pullsInFile := count / (queues * pull) * queues
	for n := 0; time.Since(began) < duration; n = (n + 1) % pullsInFile {
		first := n/queues*queues*pull + n%queues
		for i := 0; i < pull; i++ {
			must(syscall.Pread(from, answer[i*size:(i+1)*size], int64((first+i*queues)*size)))
		}
		for rest := answer; len(rest) > 0; {
			rest = rest[must(syscall.Write(to, rest)):]
		}
		records += pull
	}
	fmt.Println(float64((threadTime() - cpu).Microseconds()) / float64(records))
	runtime.KeepAlive(socket)
	runtime.KeepAlive(file)
}

func discard(address string) {
	conn := must(net.Dial("tcp", address))
	for buffer := make([]byte, 1<<20); ; {
		must(conn.Read(buffer))
	}
}

func threadTime() time.Duration {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_THREAD, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
