package session

// listing is a session's place in the order of eviction: by log time of the last activity, then by id.
type listing struct {
	active uint64
	id     uint64
}

// listings implements heap.Interface.
type listings []listing

func (h listings) Len() int      { return len(h) }
func (h listings) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *listings) Push(l any)   { *h = append(*h, l.(listing)) }

func (h listings) Less(i, j int) bool {
	return h[i].active < h[j].active || (h[i].active == h[j].active && h[i].id < h[j].id)
}

func (h *listings) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
