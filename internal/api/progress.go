package api

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync"

	"github.com/raftvip/raftvip/internal/display"
)

// progressHeader in a request asks for the steps of its work. Each step comes in the same header
// of an interim response (RFC 9110, 15.2), so the final one is the same with and without them.
const progressHeader = "Raftvip-Progress"

type progressKey struct{}

// A progressWriter sends the steps of one request.
type progressWriter struct {
	mu   sync.Mutex
	w    http.ResponseWriter // nil when the request has ended
	last string
}

// Progress tells the caller of a request what the daemon waits for now, if the caller has asked
// for that. A step that repeats the last one is left out. The handler must not have begun to answer.
func Progress(ctx context.Context, format string, args ...any) {
	p, ok := ctx.Value(progressKey{}).(*progressWriter)
	if !ok {
		return
	}
	step := display.Line(fmt.Sprintf(format, args...))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.w == nil || step == p.last {
		return
	}
	p.last = step
	p.w.Header().Set(progressHeader, step)
	p.w.WriteHeader(http.StatusProcessing)
	p.w.Header().Del(progressHeader)
}

// withProgress lets the handler call Progress.
func withProgress(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(progressHeader) != "" {
			p := &progressWriter{w: w}
			defer func() {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.w = nil
			}()
			r = r.WithContext(context.WithValue(r.Context(), progressKey{}, p))
		}
		next.ServeHTTP(w, r)
	})
}

// askProgress returns the request so that step is called with each step of its work.
func askProgress(req *http.Request, step func(string)) *http.Request {
	req.Header.Set(progressHeader, "1")
	return req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		Got1xxResponse: func(_ int, h textproto.MIMEHeader) error {
			step(display.Line(h.Get(progressHeader)))
			return nil
		},
	}))
}
