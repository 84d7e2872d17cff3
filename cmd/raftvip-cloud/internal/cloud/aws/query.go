package aws

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// The Query API of EC2: https://docs.aws.amazon.com/AWSEC2/latest/APIReference/making-api-requests.html
const apiVersion = "2016-11-15"

// An action is an EC2 action with its parameters. A list has one parameter per value: Name.1,
// Name.2.
type action url.Values

func act(name string) action { return action{"Action": {name}, "Version": {apiVersion}} }

func (a action) with(name, value string) action {
	a[name] = []string{value}
	return a
}

func (a action) list(name string, values ...string) action {
	for i, v := range values {
		a[name+"."+strconv.Itoa(i+1)] = []string{v}
	}
	return a
}

// dryRun makes EC2 check the permission for the action without executing it.
func (a action) dryRun() action { return a.with("DryRun", "true") }

func (a action) reads() bool {
	return strings.HasPrefix(a["Action"][0], "Describe") || url.Values(a).Get("DryRun") == "true"
}

// call carries an action out. The answer is read into out, if that is not nil.
func (p *Provider) call(ctx context.Context, attempt string, a action, out any) error {
	if a.reads() { // the method does not tell: EC2 always uses POST
		return p.send(cloud.Harmless(ctx), attempt, a, out)
	}
	return cloud.Change(ctx, attempt, func() error { return p.send(ctx, attempt, a, out) })
}

func (p *Provider) send(ctx context.Context, attempt string, a action, out any) error {
	body := []byte(url.Values(a).Encode())
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, p.endpoint, bytes.NewReader(body))
	if err != nil {
		return cloud.Fault(attempt, err, message.Config)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	keys, err := p.credentials.Retrieve(ctx)
	if err != nil {
		return cloud.Fault(attempt+": get credentials", err, classOfMetadata(err, message.Auth))
	}
	sum := sha256.Sum256(body)
	if err := p.signer.SignHTTP(ctx, keys, r, hex.EncodeToString(sum[:]), "ec2", p.region, time.Now()); err != nil {
		return cloud.Fault(attempt, err, message.Auth)
	}
	answer, text, err := cloud.Send(p.client, attempt, r)
	if err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK {
		return refused(attempt, a, answer, text)
	}
	if out == nil {
		return nil
	}
	if err := xml.Unmarshal(text, out); err != nil {
		return cloud.Fault(attempt, fmt.Errorf("read the answer: %w", err), message.Retryable)
	}
	return nil
}

// refused converts an error response to a fault. It returns nil for a successful dry run.
func refused(attempt string, a action, answer *http.Response, text []byte) error {
	var says struct {
		Code    string `xml:"Errors>Error>Code"`
		Message string `xml:"Errors>Error>Message"`
	}
	// A proxy may answer in another format; then only the status is available.
	_ = xml.Unmarshal(text, &says)
	if says.Code == "DryRunOperation" {
		return nil
	}
	if says.Code == "UnauthorizedOperation" {
		attempt += " with ec2:" + a["Action"][0]
	}
	class := classOf(says.Code)
	switch {
	case says.Code == "InvalidParameterValue" && !a.reads(), says.Code == "InvalidNetworkInterfaceID.NotFound":
		class = message.Conflict // an address has moved, or its holder was deleted, since the last read
	case class == "" && answer.StatusCode == http.StatusBadRequest:
		class = message.Retryable
	case class == "":
		class = cloud.ClassOf(answer.StatusCode)
	}
	return cloud.Fault(attempt, fmt.Errorf("%s %s: %s", answer.Status, says.Code, says.Message), class)
}

// Codes that https://docs.aws.amazon.com/AWSEC2/latest/APIReference/errors-overview.html has.
var (
	authCodes = []string{"AuthFailure", "Blocked", "ExpiredToken", "InvalidClientTokenId", "MissingAuthenticationToken", "OptInRequired",
		"PendingVerification", "RequestExpired", "SignatureDoesNotMatch", "UnauthorizedOperation"}
	conflictCodes = []string{"IncorrectState", "IncorrectInstanceState", "InvalidRoute.NotFound", "InvalidState",
		"InvalidAssociationID.NotFound", "InvalidIPAddress.InUse", "Resource.AlreadyAssociated", "RouteAlreadyExists"}
)

// classOf returns the class of an EC2 error, or "" if the error is unknown.
func classOf(code string) message.Class {
	_, throttled := retry.DefaultThrottleErrorCodes[code]
	switch {
	case throttled:
		return message.Throttled
	case slices.Contains(authCodes, code):
		return message.Auth
	case slices.Contains(conflictCodes, code):
		return message.Conflict
	case strings.HasPrefix(code, "Invalid"), strings.HasPrefix(code, "Missing"), strings.HasSuffix(code, "LimitExceeded"):
		return message.Config
	}
	return ""
}

// classOfMetadata classifies a metadata error. It returns absent if the item does not exist.
func classOfMetadata(err error, absent message.Class) message.Class {
	var answer interface{ HTTPStatusCode() int }
	if errors.As(err, &answer) && answer.HTTPStatusCode() == http.StatusNotFound {
		return absent
	}
	return message.Retryable
}
