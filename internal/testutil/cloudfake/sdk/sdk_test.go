// Package sdk has the providers' own Go clients talk to the fakes that raftvip-cloud is tested with. It
// is a module of its own: these clients take minutes to build, and raftvip links none of them.
package sdk

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/arm"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/cloud"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/to"
	"github.com/Azure/azure-sdk-for-go/sdk/resourcemanager/network/armnetwork/v8"
	"github.com/oracle/oci-go-sdk/v65/common"
	"github.com/oracle/oci-go-sdk/v65/core"
	"google.golang.org/api/compute/v1"
	"google.golang.org/api/option"

	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

var machines = []cloudfake.Machine{
	{Name: "lb1", MAC: "02:00:00:00:00:01", Address: netip.MustParseAddr("10.0.0.1")},
	{Name: "lb2", MAC: "02:00:00:00:00:02", Address: netip.MustParseAddr("10.0.0.2")},
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// delivered compares who has the addresses that moved.
func delivered(t *testing.T, got map[string]string, want map[string]string) {
	t.Helper()
	some := make(map[string]string)
	for a := range want {
		some[a] = got[a]
	}
	if !reflect.DeepEqual(some, want) {
		t.Errorf("delivered: %v, want %v", some, want)
	}
}

type token struct{}

func (token) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{Token: "token", ExpiresOn: time.Now().Add(time.Hour)}, nil
}

func TestAzureSDKWorksWithTheFake(t *testing.T) {
	fake := cloudfake.NewAzure(machines...)
	fake.Set(cloudfake.Faults{Steps: 2})
	server := httptest.NewServer(fake)
	defer server.Close()
	o := &arm.ClientOptions{DisableRPRegistration: true, ClientOptions: policy.ClientOptions{
		InsecureAllowCredentialWithHTTP: true,
		Cloud: cloud.Configuration{Services: map[cloud.ServiceName]cloud.ServiceConfiguration{
			cloud.ResourceManager: {Endpoint: server.URL, Audience: "any"}}},
	}}
	all, err := armnetwork.NewInterfacesClient("s", token{}, o)
	check(t, err)
	page, err := all.NewListAllPager(nil).NextPage(t.Context())
	check(t, err)
	for _, nic := range page.Value {
		if *nic.Name != "nic-lb2" {
			continue
		}
		nic.Properties.IPConfigurations = append(nic.Properties.IPConfigurations, &armnetwork.InterfaceIPConfiguration{
			Name: to.Ptr("vip"), Properties: &armnetwork.InterfaceIPConfigurationPropertiesFormat{PrivateIPAddress: to.Ptr("10.0.0.50")}})
		poller, err := all.BeginCreateOrUpdate(t.Context(), "g", *nic.Name, *nic, nil)
		check(t, err)
		_, err = poller.PollUntilDone(t.Context(), &runtime.PollUntilDoneOptions{Frequency: time.Second})
		check(t, err)
	}
	routes, err := armnetwork.NewRoutesClient("s", token{}, o)
	check(t, err)
	poller, err := routes.BeginCreateOrUpdate(t.Context(), "g", "t", "vip", armnetwork.Route{Properties: &armnetwork.RoutePropertiesFormat{
		AddressPrefix: to.Ptr("172.31.255.10/32"), NextHopType: to.Ptr(armnetwork.RouteNextHopTypeVirtualAppliance), NextHopIPAddress: to.Ptr("10.0.0.1")}}, nil)
	check(t, err)
	_, err = poller.PollUntilDone(t.Context(), &runtime.PollUntilDoneOptions{Frequency: time.Second})
	check(t, err)
	delivered(t, fake.Holders(), map[string]string{"10.0.0.50": "lb2", "172.31.255.10": "lb1"})
}

func TestGoogleCloudSDKWorksWithTheFake(t *testing.T) {
	fake := cloudfake.NewGCP(netip.MustParsePrefix("10.0.0.0/24"), machines...)
	fake.Set(cloudfake.Faults{Steps: 2})
	server := httptest.NewServer(fake)
	defer server.Close()
	c, err := compute.NewService(t.Context(), option.WithEndpoint(server.URL+"/"), option.WithHTTPClient(server.Client()))
	check(t, err)
	const zone = "europe-west1-b"
	lb2, err := c.Instances.Get("p", zone, "lb2").Do()
	check(t, err)
	nic := lb2.NetworkInterfaces[0]
	change := &compute.NetworkInterface{Fingerprint: nic.Fingerprint, AliasIpRanges: []*compute.AliasIpRange{{IpCidrRange: "10.0.0.50/32"}}}
	op, err := c.Instances.UpdateNetworkInterface("p", zone, "lb2", nic.Name, change).Do()
	check(t, err)
	for op.Status != "DONE" {
		op, err = c.ZoneOperations.Wait("p", zone, op.Name).Do()
		check(t, err)
	}
	if _, err := c.Instances.UpdateNetworkInterface("p", zone, "lb2", nic.Name, change).Do(); err == nil {
		t.Error("a change of what was there before was taken")
	}
	op, err = c.Routes.Insert("p", &compute.Route{Name: "vip", Network: "global/networks/default", DestRange: "172.31.255.10/32", Priority: 100,
		NextHopInstance: "https://www.googleapis.com/compute/v1/projects/p/zones/" + zone + "/instances/lb1"}).Do()
	check(t, err)
	for op.Status != "DONE" {
		op, err = c.GlobalOperations.Wait("p", op.Name).Do()
		check(t, err)
	}
	delivered(t, fake.Holders(), map[string]string{"10.0.0.50": "lb2", "172.31.255.10": "lb1"})
}

func TestOracleCloudSDKWorksWithTheFake(t *testing.T) {
	fake := cloudfake.NewOCI("10.0.0.50")
	server := httptest.NewServer(fake)
	defer server.Close()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	c, err := core.NewVirtualNetworkClientWithConfigurationProvider(common.NewRawConfigurationProvider("tenancy", "user", "eu-frankfurt-1", "00:00", string(text), nil))
	check(t, err)
	c.Host = server.URL
	list, err := c.ListPrivateIps(t.Context(), core.ListPrivateIpsRequest{SubnetId: to.Ptr("subnet"), IpAddress: to.Ptr("10.0.0.50")})
	check(t, err)
	if len(list.Items) != 1 {
		t.Fatalf("private IPs: %+v", list.Items)
	}
	one, err := c.GetPrivateIp(t.Context(), core.GetPrivateIpRequest{PrivateIpId: list.Items[0].Id})
	check(t, err)
	change := core.UpdatePrivateIpRequest{PrivateIpId: one.Id, IfMatch: one.Etag, UpdatePrivateIpDetails: core.UpdatePrivateIpDetails{VnicId: to.Ptr("lb1")}}
	_, err = c.UpdatePrivateIp(t.Context(), change)
	check(t, err)
	if _, err := c.UpdatePrivateIp(t.Context(), change); err == nil {
		t.Error("a change of what was there before was taken")
	}
	delivered(t, fake.Holders(), map[string]string{"10.0.0.50": "lb1"})
}
