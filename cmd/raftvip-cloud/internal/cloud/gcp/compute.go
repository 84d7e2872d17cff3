package gcp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// An instance is a machine of Compute Engine, as far as addresses are concerned.
type instance struct {
	Name              string
	SelfLink          string
	CanIPForward      bool `json:"canIpForward"`
	Tags              struct{ Items []string }
	NetworkInterfaces []nic
}

// A nic is a network interface of an instance. Its fingerprint changes with it.
type nic struct {
	Name        string
	Fingerprint string
	Network     string
	Subnetwork  string
	NetworkIP   string
	IPv6Address string
	Aliases     []alias `json:"aliasIpRanges"`
}

type alias struct {
	Range string `json:"ipCidrRange"` // an address is with or without /32
	Of    string `json:"subnetworkRangeName,omitempty"`
}

type route struct {
	Name        string   `json:"name"`
	Description string   `json:"description,omitempty"`
	Network     string   `json:"network"`
	Destination string   `json:"destRange"`
	Priority    int      `json:"priority"` // the lowest wins
	Instance    string   `json:"nextHopInstance,omitempty"`
	Address     string   `json:"nextHopIp,omitempty"`
	Tags        []string `json:"tags,omitempty"`
}

// An operation is a change that goes on after the answer.
type operation struct {
	SelfLink string
	Status   string
	Error    struct {
		Errors []struct{ Code, Message string }
	}
}

// call sends a request to the API. url is a relative path or an object's link. A link goes to the
// configured endpoint, whatever host it names.
func (p *Provider) call(ctx context.Context, attempt, method, url string, in, out any) error {
	return p.send(ctx, attempt, method, p.endpoint+"/"+fullName(url), in, out)
}

func (p *Provider) send(ctx context.Context, attempt, method, url string, in, out any) error {
	answer, content, err := cloud.SendJSON(ctx, p.client, attempt, method, url, nil, in)
	if err != nil {
		return err
	}
	if answer.StatusCode >= http.StatusBadRequest {
		return refused(attempt, answer, content)
	}
	if err := json.Unmarshal(content, out); err != nil {
		return cloud.Fault(attempt, fmt.Errorf("read the answer: %w", err), message.Retryable)
	}
	return nil
}

// passing matches the messages of conditions that end by themselves and have no reason code.
var passing = regexp.MustCompile(`operation in progress|is not ready|IP_IN_USE|already being used`)

// refused converts an error response to a fault.
func refused(attempt string, answer *http.Response, content []byte) error {
	var says struct {
		Error struct {
			Message string
			Errors  []struct{ Reason string }
		}
	}
	// A proxy may answer in another format; then only the status is available.
	_ = json.Unmarshal(content, &says)
	class := cloud.ClassOf(answer.StatusCode)
	reason := func(end string) bool {
		return slices.ContainsFunc(says.Error.Errors, func(e struct{ Reason string }) bool { return strings.HasSuffix(e.Reason, end) })
	}
	switch {
	case reason("imitExceeded"):
		class = message.Throttled // with the status 403
	case reason("resourceNotReady"), passing.MatchString(says.Error.Message):
		class = message.Conflict // with the status 400
	case answer.StatusCode == http.StatusNotFound && answer.Request.Method != http.MethodGet:
		class = message.Conflict // what was just read is gone, so the next attempt reads again
	}
	return cloud.Fault(attempt, fmt.Errorf("%s %s", answer.Status, says.Error.Message), class)
}

// change sends a request that changes something, and waits until that is done.
func (p *Provider) change(ctx context.Context, attempt, method, url string, in any) error {
	return cloud.Change(ctx, fmt.Sprintln(method, url, in), func() error {
		var o operation
		if err := p.call(ctx, attempt, method, url, in, &o); err != nil {
			return err
		}
		return p.wait(ctx, attempt, o)
	})
}

// wait waits for an operation, and returns its errors.
func (p *Provider) wait(ctx context.Context, attempt string, o operation) error {
	for o.Status != "DONE" {
		// It answers when the operation is done, or after two minutes.
		if err := p.call(ctx, attempt+": wait", http.MethodPost, o.SelfLink+"/wait", nil, &o); cloud.SkipWait(ctx, err) {
			return nil
		} else if err != nil {
			return err
		}
	}
	var errs []error
	class := message.Retryable
	for _, e := range o.Error.Errors {
		errs = append(errs, fmt.Errorf("%s: %s", e.Code, e.Message))
		switch {
		case passing.MatchString(e.Code + e.Message), strings.HasPrefix(e.Code, "RESOURCE_"):
			class = message.Conflict
		case strings.HasPrefix(e.Code, "INVALID_"), strings.HasPrefix(e.Code, "QUOTA_"):
			class = message.Config
		}
	}
	if errs == nil {
		return nil
	}
	return cloud.Fault(attempt, errors.Join(errs...), class)
}

// Reads reports whether a POST request is read-only: a token request, a wait or a permission test.
func Reads(r *http.Request) bool {
	return r.Method == http.MethodPost && slices.ContainsFunc([]string{"/token", "/wait", "testIamPermissions"}, func(end string) bool { return strings.HasSuffix(r.URL.Path, end) })
}

// permitted asks a testIamPermissions method whether this machine has the permissions on a resource.
func (p *Provider) permitted(ctx context.Context, resource string, needed ...string) error {
	resource = fullName(resource)
	method := p.endpoint + "/" + resource + "/testIamPermissions"
	if strings.Count(resource, "/") == 1 { // a project
		method = p.manager + "/" + resource + ":testIamPermissions"
	}
	type permissions struct {
		Permissions []string `json:"permissions"`
	}
	// A network may block Resource Manager, which must not use up the time of the other checks.
	limited, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var granted permissions
	err := p.send(limited, "check the permissions on "+resource, http.MethodPost, method, permissions{needed}, &granted)
	cloud.Optional(ctx, err)
	missing := slices.DeleteFunc(needed, func(name string) bool { return slices.Contains(granted.Permissions, name) })
	if err != nil || len(missing) == 0 {
		return nil
	}
	return &message.Error{Class: message.Auth, Text: "the role lacks " + strings.Join(missing, ", ") + " on " + resource}
}
