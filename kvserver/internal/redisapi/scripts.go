package redisapi

type scripts struct{}

func (*scripts) init() {}
