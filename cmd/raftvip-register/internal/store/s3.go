package store

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/bucket"
)

// s3 is a bucket of Amazon S3 or of a compatible server.
type s3 struct {
	at    register.Location
	local register.Local
}

// describe is a bucket.Describer.
func (s s3) describe(ctx context.Context, file string) (bucket.Service, error) {
	source, region, err := s.credentials(ctx, file)
	if err != nil {
		return bucket.Service{}, err
	}
	signer := v4.NewSigner()
	return bucket.Service{
		URL: s.url(region), IfAbsent: http.Header{"If-None-Match": {"*"}}, Absent: "NoSuchKey",
		Permissions: "s3:GetObject, s3:PutObject and s3:ListBucket, and with SSE-KMS also kms:GenerateDataKey and kms:Decrypt",
		Sign: func(r *http.Request, body []byte) error {
			keys, err := source.Retrieve(r.Context())
			if err != nil {
				return err
			}
			if r.Method == http.MethodPut { // a bucket with Object Lock demands a checksum
				sum := md5.Sum(body)
				r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
			}
			hash := fmt.Sprintf("%x", sha256.Sum256(body))
			r.Header.Set("X-Amz-Content-Sha256", hash)
			return signer.SignHTTP(r.Context(), keys, r, hash, "s3", region, time.Now())
		},
	}, nil
}

// credentials returns the keys and the region to sign with. A signature is valid for one host and
// reveals no secret. A session token is sent as it is, so a host that only the location names must
// not get one.
func (s s3) credentials(ctx context.Context, file string) (aws.CredentialsProvider, string, error) {
	var keys aws.Credentials
	if file != "" {
		var err error
		if keys, err = readKeys(ctx, file); err != nil {
			return nil, "", err
		}
	}
	if token := file == "" || keys.SessionToken != ""; token && s.at.Endpoint != "" && s.at.Endpoint != s.local.Endpoint {
		return nil, "", fmt.Errorf(`there is no permanent access key for %s; put one into %s, or allow session tokens with "endpoint %[1]s" in the register block`,
			s.at.Endpoint, cmp.Or(file, register.DefaultCredentials))
	}
	if file != "" {
		return credentials.StaticCredentialsProvider{Value: keys}, cmp.Or(s.at.Region, "us-east-1"), nil
	}
	// The SDK's own client would use the environment's proxy, and get the proxy's role.
	metadata := imds.New(imds.Options{Endpoint: s.local.Metadata, HTTPClient: &http.Client{Transport: &http.Transport{}, Timeout: time.Second}})
	role := aws.NewCredentialsCache(ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = metadata }),
		func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = time.Minute })
	if s.at.Region != "" {
		return role, s.at.Region, nil
	}
	own, err := metadata.GetRegion(ctx, nil)
	if err != nil {
		return nil, "", fmt.Errorf("outside EC2, put an access key into %s; the instance metadata cannot be read: %w", register.DefaultCredentials, err)
	}
	return role, own.Region, nil
}

func readKeys(ctx context.Context, file string) (aws.Credentials, error) {
	if _, err := driver.ReadPrivate(file); err != nil {
		return aws.Credentials{}, err
	}
	profile, err := config.LoadSharedConfigProfile(ctx, "default", func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = []string{}, []string{file}
	})
	if err != nil || !profile.Credentials.HasKeys() { // err is not shown, because it may quote the file
		return aws.Credentials{}, fmt.Errorf("%s must have a section [default] with aws_access_key_id and aws_secret_access_key", file)
	}
	return profile.Credentials, nil
}

func (s s3) url(region string) string {
	if endpoint := cmp.Or(s.at.Endpoint, s.local.Endpoint); endpoint != "" {
		return endpoint + "/" + s.at.Name + "/" + s.at.Path
	}
	host := "s3." + region + ".amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		host += ".cn"
	} else if strings.HasPrefix(region, "eusc-") {
		host = "s3." + region + ".amazonaws.eu"
	}
	if strings.ContainsAny(s.at.Name, "._") { // Amazon's certificate does not cover such a host name
		return "https://" + host + "/" + s.at.Name + "/" + s.at.Path
	}
	return "https://" + s.at.Name + "." + host + "/" + s.at.Path
}
