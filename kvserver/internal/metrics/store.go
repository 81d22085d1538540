// Package metrics adds the size of the store to the metrics of a replica.
package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/metrics"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
)

// New returns the metrics of a replica of the store.
func New(s *server.Server, usage func(context.Context) kv.Usage, quotaBytes uint64) *metrics.Metrics {
	m := metrics.New(s)
	m.Registry.MustRegister(storeCollector{usage, quotaBytes})
	return m
}

// storeCollector exports the size of the store.
type storeCollector struct {
	Usage      func(context.Context) kv.Usage
	QuotaBytes uint64
}

var (
	storeKeys    = metrics.Describe("keys", "Number of keys in this replica's state.")
	expiringKeys = metrics.Describe("keys_expiring", "Number of keys that have a deadline.")
	storeBytes   = metrics.Describe("store_bytes", "Size of the keys and values, as the quota counts it.")
	storeMemory  = metrics.Describe("store_memory_bytes", "Estimated memory that the keys and values, or their index, take.")
	storeQuota   = metrics.Describe("store_quota_bytes", "Size of the store beyond which writes are refused; 0 if there is none.")
)

// Describe implements prometheus.Collector.
func (storeCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{storeKeys, expiringKeys, storeBytes, storeMemory, storeQuota} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c storeCollector) Collect(out chan<- prometheus.Metric) {
	u := c.Usage(context.Background())
	for d, value := range map[*prometheus.Desc]uint64{storeKeys: uint64(u.Keys), expiringKeys: uint64(u.Expiring),
		storeBytes: u.Bytes, storeMemory: u.MemoryBytes, storeQuota: c.QuotaBytes} {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value))
	}
}
