package grpc

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// Two machines call each other's health service.
func TestGRPC(t *testing.T) {
	progsim.Run(t, 3, func(w *progsim.World) {
		w.With("clock")
		w.Machine("a", func(string) error { return serve(w, "b") })
		w.Machine("b", func(string) error { return serve(w, "a") })
	})
}

func serve(w *progsim.World, peer string) error {
	listener, err := net.Listen("tcp", ":7000")
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient(peer+":7000", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	w.OnShutdown(func() {
		_ = conn.Close() // it fails only the second time
		server.GracefulStop()
	})

	call := func(ctx context.Context) error {
		_, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, new(grpc_health_v1.HealthCheckRequest))
		return err
	}
	w.Repeat(100*time.Millisecond, call)
	w.Eventually("a call succeeds", call)
	return server.Serve(listener)
}
