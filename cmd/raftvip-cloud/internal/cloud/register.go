package cloud

import (
	"net/http"

	"golang.org/x/oauth2"
)

// TokenClient returns a client with which a register gets its tokens. It has no gate, because a
// node uses the register exactly when it has no lease.
func TokenClient() *http.Client {
	return &http.Client{Transport: newTransport(), Timeout: tokenTimeout}
}

// Authorize adds a bearer token to a request.
func Authorize(r *http.Request, tokens oauth2.TokenSource) error {
	token, err := tokens.Token()
	if err != nil {
		return err
	}
	token.SetAuthHeader(r)
	return nil
}
