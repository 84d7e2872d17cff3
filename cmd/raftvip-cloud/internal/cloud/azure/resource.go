package azure

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// apiVersion is that of Microsoft.Network whose objects are read and written here.
	apiVersion = "2024-05-01"
	// pollInterval is how often a running operation is polled.
	pollInterval = 500 * time.Millisecond
)

// A reference names another resource.
type reference struct {
	ID string `json:"id"`
}

// networkPath begins the IDs of the network resources of a group.
func networkPath(subscription, group string) string {
	return "/subscriptions/" + subscription + "/resourceGroups/" + group + "/providers/Microsoft.Network/"
}

// last returns the name in an ID.
func last(id string) string { return id[strings.LastIndex(id, "/")+1:] }

// A state is a resource's provisioningState. Azure shows a change from its start, and still after it
// has failed.
type state string

func (s state) inForce() bool { return s == "Succeeded" || s == "" }

// idle returns a conflict while an operation runs. Writing a resource again repairs a failed one.
func (s state) idle(name string) error {
	if s.inForce() || s == "Failed" || s == "Canceled" {
		return nil
	}
	return &message.Error{Class: message.Conflict, Text: fmt.Sprintf("%s is in the state %s", name, s)}
}

// list reads all pages of a list.
func list[T any](ctx context.Context, p *Provider, attempt, next string) (all []T, err error) {
	for next != "" {
		var page struct {
			Value    []T
			NextLink string
		}
		if err := p.get(ctx, attempt, next, &page); err != nil {
			return nil, err
		}
		all, next = append(all, page.Value...), page.NextLink
	}
	return all, nil
}

// get reads an object, named by its ID, or a page of a list, by its URL.
func (p *Provider) get(ctx context.Context, attempt, id string, out any) error {
	_, err := p.call(ctx, attempt, http.MethodGet, id, nil, nil, out)
	return err
}

func (p *Provider) call(ctx context.Context, attempt, method, id string, header http.Header, in, out any) (http.Header, error) {
	url := id
	if !strings.HasPrefix(id, "http") {
		url = p.endpoint + id + "?api-version=" + apiVersion
	}
	answer, content, err := cloud.SendJSON(ctx, p.client, attempt, method, url, header, in)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode >= http.StatusBadRequest {
		var says struct{ Error problem }
		// A proxy may answer in another format; then only the status is available.
		_ = json.Unmarshal(content, &says)
		class := cloud.ClassOf(answer.StatusCode)
		if answer.StatusCode == http.StatusNotFound && method == http.MethodPut {
			class = message.Conflict // what was just read is gone, so the next attempt reads again
		}
		return nil, cloud.Fault(attempt, fmt.Errorf("%s %w", answer.Status, says.Error), says.Error.class(class))
	}
	if err := json.Unmarshal(content, out); err != nil {
		return nil, cloud.Fault(attempt, fmt.Errorf("read the answer: %w", err), message.Retryable)
	}
	return answer.Header, nil
}

// A problem is an error, as Azure words it.
type problem struct{ Code, Message string }

func (p problem) Error() string { return p.Code + ": " + p.Message }

// class returns the class for the error code, or other if the code is not specific.
func (p problem) class(other message.Class) message.Class {
	switch p.Code {
	case "PrivateIPAddressInUse", "PrivateIPAddressIsAllocated", "PrivateIPAddressIsBeingCleanedUp", "PublicIPAddressInUse",
		"ReferencedResourceNotProvisioned", "RetryableError", "RetryableErrorDueToAnotherOperation", "AnotherOperationInProgress",
		"CanceledAndSupersededDueToAnotherOperation": // whatever their status
		return message.Conflict
	}
	return other
}

// put writes a whole object and waits for the operation. Azure refuses it unless the object still
// has the given version, or does not exist yet if the version is "".
func (p *Provider) put(ctx context.Context, attempt, id, version string, in any) error {
	header := http.Header{"If-Match": {version}}
	if version == "" {
		header = http.Header{"If-None-Match": {"*"}}
	}
	return cloud.Change(ctx, attempt+" "+id, func() error {
		answer, err := p.call(ctx, attempt, http.MethodPut, id, header, in, &struct{}{})
		if err != nil {
			return err
		}
		return p.wait(ctx, attempt, answer.Get("Azure-AsyncOperation"))
	})
}

// wait waits for the operation at a URL, which is "" if the change is already done.
func (p *Provider) wait(ctx context.Context, attempt, at string) error {
	for at != "" {
		var o struct {
			Status string
			Error  problem
		}
		switch err := p.get(ctx, attempt+": wait", at, &o); {
		case cloud.SkipWait(ctx, err):
			return nil
		case cloud.Is(err, message.Config):
			return &message.Error{Class: message.Conflict, Text: err.Error()} // the resource's state tells the result
		case err != nil:
			return err
		}
		switch o.Status {
		case "Succeeded":
			return nil
		case "Failed", "Canceled":
			return cloud.Fault(attempt, fmt.Errorf("%s %w", o.Status, o.Error), o.Error.class(message.Retryable))
		}
		if wait.Sleep(ctx, pollInterval) != nil {
			return cloud.Fault(attempt+": wait", context.Cause(ctx), message.Retryable)
		}
	}
	return nil
}
