package frameworks

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/types/known/emptypb"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/tree"
)

// framework is one service, with its client. A call records an item below "calls". A stream is endless, and records one
// below "streams" after it has been ended.
type framework struct {
	run func(context.Context, cluster.Config, service.Options, net.Listener) error
	// stream returns once the stream has begun, and leaves it open until ctx is done.
	ready, call, stream func(ctx context.Context, address string) error
}

var frameworks = map[string]framework{
	"chi":  {runRouter(chiRouter), get("/readyz"), get("/call"), openWebSocket},
	"Gin":  {runRouter(ginRouter), get("/readyz"), get("/call"), get("/stream")},
	"gRPC": {runGRPC, withGRPC(checkHealth), withGRPC(invoke), openGRPCStream},
}

type app struct{ node *cluster.Node }

func (a *app) record(ctx context.Context, kind string) error {
	time.Sleep(10 * time.Millisecond) // long enough for a node that does not wait to close
	_, err := a.node.Put(ctx, tree.Path{kind, rand.Text()}, true)
	return err
}

func (a *app) call(w http.ResponseWriter, r *http.Request) {
	if err := a.record(r.Context(), "calls"); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func chiRouter(a *app) http.Handler {
	router := chi.NewRouter()
	router.Use(middleware.Recoverer, middleware.Compress(1))
	router.Get("/call", a.call)
	router.Get("/stream", func(w http.ResponseWriter, r *http.Request) {
		if conn, err := websocket.Accept(w, r, nil); err == nil {
			defer conn.CloseNow()
			conn.Read(r.Context())
			a.record(context.Background(), "streams")
		}
	})
	return router
}

func ginRouter(a *app) http.Handler {
	gin.SetMode(gin.ReleaseMode)
	router := gin.New()
	router.Use(gin.Recovery())
	router.GET("/call", gin.WrapF(a.call))
	router.GET("/stream", func(c *gin.Context) {
		c.Stream(func(io.Writer) bool {
			c.SSEvent("tick", 1)
			time.Sleep(50 * time.Millisecond)
			return true
		})
		a.record(context.Background(), "streams")
	})
	return router
}

func runRouter(router func(*app) http.Handler) func(context.Context, cluster.Config, service.Options, net.Listener) error {
	return func(ctx context.Context, cfg cluster.Config, options service.Options, listener net.Listener) error {
		var a app
		options.Server, options.Listener = &http.Server{Handler: router(&a)}, listener
		return service.Run(ctx, cfg, options, func(s *service.Service) error {
			a.node = s.Node
			return nil
		})
	}
}

// client opens a connection for each request, because net/http would repeat a GET that fails on a reused one.
var client = http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func get(path string) func(context.Context, string) error {
	return func(ctx context.Context, address string) error {
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
		response, err := client.Do(request)
		if err != nil || strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", response.Status, body)
		}
		return err
	}
}

func openWebSocket(ctx context.Context, address string) error {
	conn, _, err := websocket.Dial(ctx, "ws://"+address+"/stream", &websocket.DialOptions{HTTPClient: &client})
	if err == nil {
		conn.CloseRead(ctx)
	}
	return err
}

func runGRPC(ctx context.Context, cfg cluster.Config, options service.Options, listener net.Listener) error {
	options.NoHTTP = true
	return service.Run(ctx, cfg, options, func(s *service.Service) error {
		a, server := app{s.Node}, grpc.NewServer()
		server.RegisterService(&grpc.ServiceDesc{
			ServiceName: "App",
			Methods: []grpc.MethodDesc{{MethodName: "Call", Handler: func(_ any, ctx context.Context, _ func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
				return new(emptypb.Empty), a.record(ctx, "calls")
			}}},
			Streams: []grpc.StreamDesc{{StreamName: "Stream", ServerStreams: true, Handler: func(_ any, stream grpc.ServerStream) error {
				stream.SendMsg(new(emptypb.Empty))
				<-stream.Context().Done()
				return a.record(context.Background(), "streams")
			}}},
		}, nil)
		serveGRPC(s, listener, server)
		return nil
	})
}

func dial(address string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
}

func withGRPC(use func(context.Context, *grpc.ClientConn) error) func(context.Context, string) error {
	return func(ctx context.Context, address string) error {
		conn, err := dial(address)
		if err != nil {
			return err
		}
		defer conn.Close()
		return use(ctx, conn)
	}
}

func checkHealth(ctx context.Context, conn *grpc.ClientConn) error {
	response, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, new(grpc_health_v1.HealthCheckRequest))
	if err == nil && response.Status != grpc_health_v1.HealthCheckResponse_SERVING {
		return errors.New(response.Status.String())
	}
	return err
}

func invoke(ctx context.Context, conn *grpc.ClientConn) error {
	return conn.Invoke(ctx, "/App/Call", new(emptypb.Empty), new(emptypb.Empty))
}

func openGRPCStream(ctx context.Context, address string) error {
	conn, err := dial(address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/App/Stream")
	if err != nil {
		return err
	}
	return stream.RecvMsg(new(emptypb.Empty))
}
