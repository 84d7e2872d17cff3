package register

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/script"
)

// A Kind is a type of store.
type Kind string

// Kinds.
const (
	SSH   Kind = "ssh"
	S3    Kind = "s3"
	Azure Kind = "azure"
	GCS   Kind = "gcs"
	File  Kind = "file"
	Exec  Kind = "exec"
)

var forms = map[Kind]string{
	SSH:   "ssh://USER@HOST[:PORT][/DIRECTORY]",
	S3:    "s3://BUCKET[/PREFIX][?endpoint=https://HOST[:PORT]&region=REGION]",
	Azure: "azure://ACCOUNT/CONTAINER[/PREFIX]",
	GCS:   "gcs://BUCKET[/PREFIX]",
	File:  "file:///DIRECTORY",
	Exec:  "exec:NAME",
}

// A Location names a register. It is replicated to all members, so it holds no secret and no
// command. Use Parse to make one.
type Location struct {
	Kind Kind
	// User is the login of SSH.
	User string
	// Name is the HOST[:PORT] of SSH, the bucket of S3 and GCS, the account of Azure, or the name
	// of the command of Exec.
	Name string
	// Path is the directory or prefix, without slashes at its ends. For Azure it begins with the
	// container. For SSH a first segment "~" is the user's home directory.
	Path string
	// Endpoint and Region are the options of S3.
	Endpoint, Region string
}

const maxLocation = 512

var (
	directoryName = regexp.MustCompile(`^[A-Za-z0-9._~+=,-]+$`)
	bucketName    = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]+[a-z0-9]$`)
	accountName   = regexp.MustCompile(`^[a-z0-9]{3,24}$`)
	// awsRegion is strict, because the region becomes part of a host name that gets credentials.
	awsRegion = regexp.MustCompile(`^([a-z]{2}|eusc)(-[a-z]+)+-[0-9]+$`)

	errSecret = errors.New("a register's location must not contain a password or key, because all members store and show it; put credentials into a file on each node")
)

// Parse reads a location. Its errors never repeat the text, which may hold a secret by mistake.
func Parse(text string) (Location, error) {
	scheme, rest, _ := strings.Cut(text, ":")
	l := Location{Kind: Kind(scheme)}
	form, known := forms[l.Kind]
	if !known {
		return Location{}, errors.New("a register's location must begin with ssh://, s3://, azure://, gcs://, file:// or exec: and the name of a command")
	}
	if at := strings.LastIndex(rest, "@"); at >= 0 && strings.Contains(rest[:at], ":") {
		return Location{}, errSecret
	}
	if len(strings.TrimSuffix(text, "/~")) > maxLocation { // String appends that default directory
		return Location{}, fmt.Errorf("a register's location must be at most %d bytes long", maxLocation)
	}
	if err := l.parse(rest); err != nil {
		return Location{}, fmt.Errorf("%w; the location must be %s", err, form)
	}
	return l, nil
}

// parse reads what follows the colon after the kind.
func (l *Location) parse(rest string) error {
	if l.Kind == Exec {
		if l.Name = rest; !segment.MatchString(rest) {
			return errors.New("exec takes the name of a command in each node's register block, not the command itself")
		}
		return nil
	}
	rest, slashes := strings.CutPrefix(rest, "//")
	if !slashes {
		return errors.New("two slashes are missing")
	}
	rest, options, _ := strings.Cut(rest, "?")
	l.Name, l.Path, _ = strings.Cut(rest, "/")
	l.Path = strings.Trim(l.Path, "/")
	if err := l.parseOptions(options); err != nil {
		return err
	}
	if err := l.parseName(); err != nil {
		return err
	}
	form := segment
	if l.Kind == SSH || l.Kind == File {
		form = directoryName
	}
	switch {
	case l.Path == "" && l.Kind == SSH:
		l.Path = "~"
	case l.Path == "" && l.Kind != S3 && l.Kind != GCS:
		return errors.New("the path is missing")
	case l.Path != "" && !validPath(l.Path, form):
		return errors.New(`the path has a special character, or a part that is empty, "." or ".."`)
	}
	return nil
}

func (l *Location) parseName() error {
	switch l.Kind {
	case SSH:
		user, host, found := strings.Cut(l.Name, "@")
		if !found || !segment.MatchString(user) {
			return errors.New("the user is missing or invalid")
		}
		if !validHostPort(host) {
			return errors.New("the host or port is invalid")
		}
		l.User, l.Name = user, strings.TrimSuffix(strings.ToLower(host), ":22")
	case File:
		if l.Name != "" {
			return errors.New("the directory must be an absolute path on which the share is mounted")
		}
	case Azure:
		if !accountName.MatchString(l.Name) {
			return errors.New("the account must be 3 to 24 lower-case letters or digits")
		}
	default:
		if !bucketName.MatchString(l.Name) {
			return errors.New("the bucket must be at least 3 lower-case letters, digits, dots or hyphens")
		}
	}
	return nil
}

func (l *Location) parseOptions(text string) error {
	options, err := url.ParseQuery(text)
	if err != nil {
		return errors.New("the options are invalid")
	}
	for name, values := range options {
		switch {
		case l.Kind != S3 || name != "endpoint" && name != "region" || len(values) > 1:
			return errors.New("an option is unknown or repeated")
		case name == "region":
			l.Region = values[0]
		default:
			if l.Endpoint, err = ParseEndpoint(values[0]); err != nil {
				return fmt.Errorf("the endpoint %w", err)
			}
		}
	}
	if options.Has("region") && (!segment.MatchString(l.Region) || l.Endpoint == "" && !awsRegion.MatchString(l.Region)) {
		return errors.New("the region is invalid")
	}
	return nil
}

// ParseEndpoint checks the URL of a server and returns it without a final slash.
func ParseEndpoint(text string) (string, error) {
	text = strings.ToLower(strings.TrimSuffix(text, "/"))
	if scheme, host, _ := strings.Cut(text, "://"); scheme != "https" && scheme != "http" || !validHostPort(host) {
		return "", errors.New("must be https://HOST[:PORT] or http://HOST[:PORT]")
	}
	return text, nil
}

func validHostPort(text string) bool {
	u, err := url.Parse("//" + text)
	if err != nil || u.Host != text || strings.HasSuffix(text, ":") {
		return false
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return false
	}
	if strings.HasPrefix(text, "[") {
		_, err := netip.ParseAddr(u.Hostname())
		return err == nil
	}
	return segment.MatchString(u.Hostname()) && text[0] != '-'
}

// String returns the canonical text of the location, or "" for the zero value.
func (l Location) String() string {
	switch l.Kind {
	case "":
		return ""
	case Exec:
		return "exec:" + l.Name
	case SSH:
		return "ssh://" + l.User + "@" + l.Name + "/" + l.Path
	}
	text, separator := strings.TrimSuffix(string(l.Kind)+"://"+l.Name+"/"+l.Path, "/"), "?"
	if l.Endpoint != "" {
		text, separator = text+"?endpoint="+l.Endpoint, "&"
	}
	if l.Region != "" {
		text += separator + "region=" + l.Region
	}
	return text
}

// Host returns the host name or address that is written in the location, or "" if there is none.
func (l Location) Host() string {
	_, host, _ := strings.Cut(l.Endpoint, "://")
	if l.Kind == SSH {
		host = l.Name
	}
	return (&url.URL{Host: host}).Hostname()
}

// Files that a driver uses if they exist and the configuration names no others.
const (
	DefaultKey         = "/etc/raftvip/register_key"
	DefaultKnownHosts  = "/etc/raftvip/register_known_hosts"
	DefaultCredentials = "/etc/raftvip/register_credentials"
)

// Local has this node's own settings for reaching a register. They come from the node's file, never
// from another member. The zero value selects the default files and the machine's role.
type Local struct {
	// Key and KnownHosts are the files with the private key and the pinned host keys for SSH.
	Key        string `json:"key,omitempty"`
	KnownHosts string `json:"known_hosts,omitempty"`
	// Dir is the node's data directory, or "". It has OwnKey and OwnKnownHosts.
	Dir string `json:"dir,omitempty"`
	// Credentials is the file with the credentials for a bucket.
	Credentials string `json:"credentials,omitempty"`
	// CA is the file with the authorities of a bucket's server, instead of the system's.
	CA string `json:"ca,omitempty"`
	// Endpoint replaces the provider's public server, and may receive this node's tokens.
	Endpoint string `json:"endpoint,omitempty"`
	// Metadata replaces the URL of the instance metadata service.
	Metadata string `json:"metadata,omitempty"`
	// Driver replaces the bundled driver program.
	Driver string `json:"-"`
	// Commands has the command for each exec:NAME.
	Commands map[string]script.Command `json:"-"`
}

// Equal reports whether both have the same settings. If not, a reload must replace the Client.
func (l Local) Equal(other Local) bool { return reflect.DeepEqual(l, other) }

// CredentialsFile returns the file with a bucket's credentials, or "" for the machine's role.
func (l Local) CredentialsFile() string {
	if l.Credentials != "" {
		return l.Credentials
	}
	if _, err := os.Lstat(DefaultCredentials); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return DefaultCredentials
}
