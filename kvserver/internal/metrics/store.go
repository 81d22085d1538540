package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// StoreCollector exports the size of the store.
type StoreCollector struct {
	Usage      func(context.Context) kv.Usage
	QuotaBytes uint64
}

var (
	keys         = Describe("keys", "Number of keys in this replica's state.")
	expiringKeys = Describe("keys_expiring", "Number of keys that have a deadline.")
	storeBytes   = Describe("store_bytes", "Size of the keys and values, as the quota counts it.")
	storeMemory  = Describe("store_memory_bytes", "Estimated memory that the keys and values, or their index, take.")
	storeQuota   = Describe("store_quota_bytes", "Size of the store beyond which writes are refused; 0 if there is none.")
)

// Describe implements prometheus.Collector.
func (StoreCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{keys, expiringKeys, storeBytes, storeMemory, storeQuota} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c StoreCollector) Collect(out chan<- prometheus.Metric) {
	u := c.Usage(context.Background())
	for d, value := range map[*prometheus.Desc]uint64{keys: uint64(u.Keys), expiringKeys: uint64(u.Expiring),
		storeBytes: u.Bytes, storeMemory: u.MemoryBytes, storeQuota: c.QuotaBytes} {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value))
	}
}
