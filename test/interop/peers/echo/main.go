// Command echo answers every request of RocketMQ's remoting protocol with a success, and stores nothing. The
// benchmarks use it as the limit for brokers. It listens on a free port of the loopback, and prints the address.
package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"log"
	"net"
)

// An answer is as long as a broker's answer to a send.
const (
	beforeOpaque = `{"code":0,"extFields":{"queueId":"0","TRACE_ON":"true","MSG_REGION":"DefaultRegion",` +
		`"msgId":"7F00000100002A9F0000000000000000","queueOffset":"0"},"flag":1,"language":"JAVA","opaque":`
	afterOpaque = `,"serializeTypeCurrentRPC":"JSON","version":513}`
)

var opaqueKey = []byte(`"opaque":`)

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("{\"address\":%q}\n", listener.Addr().String())
	for {
		conn, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go serve(conn)
	}
}

// serve answers all requests of one read in one write.
func serve(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewReaderSize(conn, 64<<10)
	var out []byte
	for {
		head, err := in.Peek(8)
		if err != nil {
			return
		}
		size := 4 + int(binary.BigEndian.Uint32(head))
		header, err := in.Peek(8 + int(binary.BigEndian.Uint32(head[4:])))
		if err != nil {
			return
		}
		_, rest, _ := bytes.Cut(header, opaqueKey)
		end := bytes.IndexAny(rest, ",}")
		if end < 0 {
			return
		}
		length := uint32(len(beforeOpaque) + end + len(afterOpaque))
		out = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(out, 4+length), length)
		out = append(append(append(out, beforeOpaque...), rest[:end]...), afterOpaque...)
		if _, err := in.Discard(size); err != nil {
			return
		}
		if in.Buffered() == 0 {
			if _, err := conn.Write(out); err != nil {
				return
			}
			out = out[:0]
		}
	}
}
