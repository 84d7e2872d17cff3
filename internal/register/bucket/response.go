package bucket

import (
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// A response is a server's complete answer.
type response struct {
	status int
	header http.Header
	body   []byte
}

// code returns the provider's error code, or "". The rest of the body is never shown, because
// servers repeat keys and tokens in it.
func (r response) code() string {
	var problem struct{ Code string }
	if xml.Unmarshal(r.body, &problem) != nil {
		return ""
	}
	return problem.Code
}

// passing reports whether the status is one with which providers ask for a retry.
func (r response) passing() bool {
	return r.status == http.StatusTooManyRequests || r.status >= 500 && r.status <= 504 && r.status != http.StatusNotImplemented
}

// refusal turns an error response into an error that says what to do.
func (r response) refusal(permissions string) error {
	text := strings.TrimSpace(fmt.Sprintf("the server answers %d %s %.60s", r.status, http.StatusText(r.status), r.code()))
	region := r.header.Get("X-Amz-Bucket-Region")
	switch {
	case r.code() == "RequestTimeTooSkewed":
		text += "; set the node's clock"
	case r.status == http.StatusUnauthorized || r.status == http.StatusForbidden:
		text += "; the node's credentials must be valid and have " + permissions
	case r.status == http.StatusNotFound:
		text += "; create the bucket or container, or correct the location"
	case r.status == http.StatusNotImplemented:
		text += "; a register needs a server with conditional writes"
	case region != "" && r.status <= http.StatusBadRequest:
		text += "; set region=" + region + " in the location"
	case r.status/100 == 3 || r.code() == "AuthorizationHeaderMalformed":
		text += "; check the region and the endpoint"
	}
	return errors.New(text)
}
