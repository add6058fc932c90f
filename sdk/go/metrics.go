// SPDX-License-Identifier: Apache-2.0

package goferbroke

// #include "bridge.h"
import "C"

import "unsafe"

// MetricsContentType is the Content-Type of an HTTP response with the text of Node.Metrics.
const MetricsContentType = C.GB_METRICS_CONTENT_TYPE

const usualMetricsSize = 16 << 10

// Metrics returns the metrics of docs/reference/METRICS.md in Prometheus' text format. It waits at most a
// second each for the node's thread and the disk.
func (n *Node) Metrics() (string, error) { return n.metrics(C.GB_METRICS_PROCESS, usualMetricsSize) }

// MetricsWithoutProcess is Metrics without the process_ series, for a program whose own Prometheus
// client exports those.
func (n *Node) MetricsWithoutProcess() (string, error) { return n.metrics(0, usualMetricsSize) }

func (n *Node) metrics(flags C.uint32_t, size C.size_t) (string, error) {
	const op = "metrics"
	if !n.enter() {
		return "", n.stoppedError(op)
	}
	defer n.exit()
	// The text can grow between two attempts, so each buffer is twice the size last needed.
	for {
		text := make([]byte, 2*size)
		switch code := C.gb_node_metrics(n.c, flags, (*C.char)(unsafe.Pointer(&text[0])), C.size_t(len(text)), &size); code {
		case C.GB_OK:
			return string(text[:size]), nil
		case C.GB_ETOOBIG:
		default:
			return "", n.check(op, code)
		}
	}
}
