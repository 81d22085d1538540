package redisapi

func (c *clientConn) retryLarge() bool { return false }
