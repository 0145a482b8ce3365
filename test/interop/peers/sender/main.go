// Command sender loads a broker with one send in flight on each of many connections, and prints its figures as JSON.
// Under that load a generator in Node costs as much CPU as the broker, and so hides the broker's limit. This one serves
// all connections from one thread with epoll, so it works on Linux only. Its requests are those of `gantry bench --keys`.
package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// options has the field names of SendOptions in bench/load/drive.ts.
type options struct {
	Addr, Topic              string
	Pid, Conns, Queues, Size int
	Warmup, Seconds          float64
}

const header = `{"code":310,"extFields":{"a":"PID_bench","b":%q,"c":"TBW102","d":"%d","e":"0","f":"0",` +
	`"g":"0000000000000","h":"0","i":"KEYS\u0001K000000000000\u0002UNIQ_KEY\u0001AC110001000100000000000000000000` +
	`\u0002WAIT\u0001true\u0002","j":"0","k":"false","m":"false"},"flag":0,"language":"JAVA","opaque":1000000000,` +
	`"serializeTypeCurrentRPC":"JSON","version":513}`

const answerTimeoutMs = 60_000

// request is one frame, with the digits that change from send to send.
type request struct {
	frame, queue, born, key, uniq, opaque []byte
	queues, made                          int64
}

func newRequest(o options) *request {
	text := fmt.Sprintf(header, o.Topic, o.Queues)
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(text)+o.Size))
	frame = append(binary.BigEndian.AppendUint32(frame, uint32(len(text))), text...)
	frame = append(frame, bytes.Repeat([]byte("The quick brown fox jumps over the lazy dog. "), o.Size)[:o.Size]...)
	after := func(mark string, digits int) []byte {
		return frame[bytes.Index(frame, []byte(mark))+len(mark):][:digits]
	}
	return &request{
		frame: frame, queue: after(`"e":"`, 1), born: after(`"g":"`, 13), key: after(`\u0001K`, 12),
		uniq: after("AC1100010001", 20), opaque: after(`"opaque":1`, 9), queues: int64(o.Queues),
	}
}

func (r *request) next(now time.Time) []byte {
	r.made++
	fill(r.queue, r.made%r.queues)
	fill(r.born, now.UnixMilli())
	fill(r.key, r.made)
	fill(r.uniq, r.made)
	fill(r.opaque, r.made)
	return r.frame
}

func fill(digits []byte, value int64) {
	for i := len(digits) - 1; i >= 0; i, value = i-1, value/10 {
		digits[i] = '0' + byte(value%10)
	}
}

type connection struct {
	sentAt time.Time
	answer []byte
}

// read returns the code of the answer, once all of it has arrived.
func (c *connection) read(fd int) (code string, isWhole bool) {
	n := must(syscall.Read(fd, c.answer[len(c.answer):cap(c.answer)]))
	if n == 0 {
		log.Fatal("the server closed a connection, or its answer is too long")
	}
	c.answer = c.answer[:len(c.answer)+n]
	if len(c.answer) < 4 || len(c.answer) < 4+int(binary.BigEndian.Uint32(c.answer)) {
		return "", false
	}
	_, rest, _ := bytes.Cut(c.answer, []byte(`"code":`))
	c.answer = c.answer[:0]
	return string(rest[:bytes.IndexByte(rest, ',')]), true
}

func main() {
	var o options
	check(json.Unmarshal([]byte(os.Args[1]), &o))
	if o.Queues > 10 {
		log.Fatal("a queue id must have one digit")
	}
	poll := must(syscall.EpollCreate1(0))
	connections := map[int]*connection{}
	for len(connections) < o.Conns {
		connections[connect(poll, netip.MustParseAddrPort(o.Addr))] = &connection{answer: make([]byte, 0, 4096)}
	}
	requests := newRequest(o)
	send := func(fd int, now time.Time) {
		connections[fd].sentAt = now
		// The socket blocks, so it takes the whole frame.
		must(syscall.Write(fd, requests.next(now)))
	}
	for fd := range connections {
		send(fd, time.Now())
	}

	from := time.Now().Add(time.Duration(o.Warmup * float64(time.Second)))
	to := from.Add(time.Duration(o.Seconds * float64(time.Second)))
	var marks []mark
	var latencies []time.Duration
	accepted, errors := 0, map[string]int{}
	events := make([]syscall.EpollEvent, o.Conns)
	for inFlight := o.Conns; inFlight > 0; {
		n, err := syscall.EpollWait(poll, events, answerTimeoutMs)
		if err == syscall.EINTR {
			continue
		}
		if must(n, err) == 0 {
			log.Fatal("a send got no answer")
		}
		now := time.Now()
		if len(marks) < 2 && now.After([]time.Time{from, to}[len(marks)]) {
			marks = append(marks, mark{now, accepted, cpuMicros(o.Pid), cpuMicros(os.Getpid())})
		}
		for _, event := range events[:n] {
			fd := int(event.Fd)
			code, isWhole := connections[fd].read(fd)
			if !isWhole {
				continue
			}
			if code == "0" {
				accepted++
			} else {
				errors[code]++
			}
			if len(marks) > 0 {
				latencies = append(latencies, now.Sub(connections[fd].sentAt))
			}
			if len(marks) < 2 {
				send(fd, now)
			} else {
				inFlight--
			}
		}
	}
	report(marks[0], marks[1], latencies, accepted, errors)
}

// mark holds the counts at the beginning or the end of the measured part.
type mark struct {
	at                             time.Time
	accepted, serverCpu, clientCpu int
}

// report prints the fields of LoadStatistics in src/cli/bench/load-run.ts.
func report(first, last mark, latencies []time.Duration, accepted int, errors map[string]int) {
	slices.Sort(latencies)
	ms := func(share float64) float64 { return latencies[int(share*float64(len(latencies)-1))].Seconds() * 1000 }
	messages, seconds := last.accepted-first.accepted, last.at.Sub(first.at).Seconds()
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"messages": messages, "accepted": accepted, "seconds": seconds, "perSecond": float64(messages) / seconds,
		"p50Ms": ms(0.5), "p99Ms": ms(0.99), "maxMs": ms(1), "errors": errors,
		"serverCpuMicros": last.serverCpu - first.serverCpu, "clientCpuMicros": last.clientCpu - first.clientCpu,
	}))
}

func connect(poll int, to netip.AddrPort) int {
	fd := must(syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0))
	check(syscall.Connect(fd, &syscall.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}))
	check(syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1))
	check(syscall.EpollCtl(poll, syscall.EPOLL_CTL_ADD, fd, &syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(fd)}))
	return fd
}

// cpuMicros adds fields 14 and 15 of a process's stat, which count hundredths of a second.
func cpuMicros(pid int) int {
	stat := must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	return 10_000 * (must(strconv.Atoi(string(fields[11]))) + must(strconv.Atoi(string(fields[12]))))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
