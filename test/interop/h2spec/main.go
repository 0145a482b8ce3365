// Runs h2spec, the conformance suite of HTTP/2, against a server on the loopback. The only argument is the port.
package main

import (
	"log"
	"os"
	"strconv"
	"time"

	"github.com/summerwind/h2spec"
	"github.com/summerwind/h2spec/config"
)

func main() {
	port, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		log.Fatal("usage: h2spec PORT")
	}
	// These are h2spec's defaults, but for a longer timeout. The caller reads the failures from the output.
	settings := &config.Config{Host: "127.0.0.1", Port: port, Path: "/", Timeout: 5 * time.Second, MaxHeaderLen: 4000}
	if _, err := h2spec.Run(settings); err != nil {
		log.Fatal(err)
	}
}
